"""Loads one solution from a notebook or a Python file, without running the rest of it.

A notebook is judged on what its last ``q.check`` of the exercise receives. Its code is treated as follows:

- Above that check: runs in order.
- Magics and shell commands: parsed by IPython, and never run. The Python code in ``%time``, ``%%time`` and
  ``%%capture`` runs.
- Other checks, predictions, finales and other uses of ``q``: skipped, with the statements that need their results.
- ``connect``, a new cluster, ``sweep`` and ``explore``: skipped likewise, unless the solution needs the result.
- ``q.use``: returns the student's code. For an earlier stage that has failed, it returns the worked solution if the
  lesson has one. One that the student has deleted is put back, unless the exercise passes only without it.
- ``q.load``: skipped, so lesson 22's store is judged on the given Raft.
- A notebook without such a check: only its imports and the cells that the exercise's definition needs are run. The
  last definition is judged.
- A notebook exported as a Python file: judged as the notebook, if it has such a check.
- Any other Python file: runs as ``__main__``, but its ``if __name__ == "__main__"`` block is skipped. An error
  affects only the exercises that use the broken definition.

An error above the check is reported. Unless it is in an import, the rest of its cell is skipped, except for imports
and the solution's definitions. That affects the mark only if the solution needs one of the skipped statements.
"""
