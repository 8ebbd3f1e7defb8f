"""The readable edition: each lesson as an ordinary web page, which needs no Python.

What the page shows for each part of the notebook:

- A walkthrough: the same captioned run, without *Take over*.
- An experiment or a protocol's run: a recording to step through, labelled as simulated.
- A sweep: its chart after *Run all*, with any compared curves, and the same as text. With ``real=True``, only a link.
- Live charts from ``series_panel``: what they show at the end of the next cell.
- A live view from ``watch``: an image of the moment at which it opened.
- A question or a prediction: its choices. The answer opens when the reader picks one, or asks for it.
  So do the output of a prediction's experiment and the text below it, which are folded until then.
- An exercise: the starter, and a link to the notebook. The first one with a ``starter_mistake`` shows its failing run.
- A cell that uses an exercise, other than through ``q.use``: its code, and a link to the notebook in place of its
  output.
- Text in ``<notebook-only>``: nothing. A puzzle's own page, which has the buttons, keeps it.
- A check, a finale, or other controls that need Python: a note that says where to run them. A finale also lists
  its goals.
- A cell tagged ``hide-input``: its first line. A recording still shows those of its functions that ran.

The build runs the learner's notebook, with the starters; ``q.use`` supplies the worked solutions to later cells. An
output is left out if it contains a line that only a worked solution has: one of 20 or more characters, or else its
longest. A cell that fails with the starters, or exceeds the time limit, gets no output, and the build warns with its
file and line.

- Questions are recognised as statements of their own, outside any block, such as ``q.predict("killed")``.
- The use of an exercise is traced through global names. A cell that reaches a starter in another way, such as by the
  id of a sandbox, keeps its output.
- What needs real processes is shown without outputs. That includes all of lesson 17; the incident of lesson 18 is
  recorded in simulation.
- Formulas between dollar signs stay plain text.
- A printed page has all captions of each walkthrough, the step that each recording shows, and each chart that has not
  loaded as text. It has no navigation, and folded text only if the reader has opened it or the author has marked it.
"""
