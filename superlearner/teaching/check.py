"""A check: what was observed -> a verdict. Pure, so that a lesson proves itself without a cluster.

An `Exercise` is a table that can be read aloud: what is done to the learner's work (``script``), which
mistakes are likely (each with how it shows in the record, and its own hint), and what must hold to pass.
`judge` reads the table from top to bottom; it never runs anything. A `Prediction` is asked before an experiment,
and compared afterwards with what that has recorded. A `Recall` asks what an earlier lesson has shown, and a
`ChartQuestion` what a chart shows.

>>> from superlearner.core.history import Event
>>> alive = Exercise("alive", "Start a process", passed=lambda seen: seen.of("process_started"), praise="It runs.")
>>> judge(alive, Observation(events=(Event("process_started", name="counter"),))).outcome
'passed'
>>> judge(alive, Observation(answers={"value": ...})).outcome
'not tried'
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import field, replace
from math import inf
from typing import TYPE_CHECKING, Any, Literal, TypeVar

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.teaching.grading.comparable import short

if TYPE_CHECKING:
    from superlearner.teaching.grading.recorder import Run

T = TypeVar("T")
Outcome = Literal["passed", "wrong", "crashed", "not tried"]
#: How the message begins when something broke that no mistake of the exercise explains.
BROKE = "It broke while it was tried. "
#: So many exits are the evidence where something broke.
EXITS = 3
#: What proves a verdict, oldest first: events of the cluster, and calls of the notebook with their answers.
Evidence = Sequence[Event | Operation]

#: What is worth thinking about when one of these is said about the learner's code, and no known mistake explains it.
RAISED_HINTS = {
    "coroutine": "What an `async` function gives back is no answer yet. Which call here has no `await` before it?",
    "never end?": "Look for a `while` whose condition stays true. And a process does one thing at a time: while it "
    "waits or sleeps, it cannot answer.",
    "in your work has the name": "Each part stands in the list of a supervisor, and each supervisor in the list of "
    "another one, up to the one that you hand in.",
    "returned nothing": "What a function has made stays inside it until `return` hands it out.",
    "required positional argument": "Something is missing between the brackets of this line. Compare it with a line "
    "that works.",
    "CallTimeout": "The answer took longer than this call waits. How long may a repair take?",
    "AttributeError": "The value in this line is not what you expect. A process keeps nothing in self: what it knows "
    "comes in as its state.",
    "BadReturn": "Each handler hands something back: Reply(answer, new_state) for a call, the new state for all else.",
    "IndexError": "The list is shorter than this line expects. What if it is empty?",
    "KeyError": "The dictionary does not have this key now. What if it has gone, or was never there?",
    "NameError": "Python does not know this name here. Is it written exactly as where it was made?",
    "string indices must be integers": "This line looks something up in a text. Was it a text from the beginning? Look "
    "at what each Reply keeps as the state.",
    "TypeError": "A value of another kind came than this line can use. Which kinds of message reach it?",
    "UnboundLocalError": "This name gets its value only on some ways through the code. Which way came here?",
    "already_started": "Two children ask for the same name, and a name leads to one process only.",
}

#: An exit with one of these comes of a slip in the code, and what else is found then comes of that exit. Such work
#: never passes, even where a restart hides the slip.
_SLIPS = (
    "AttributeError: ",
    "BadReturn: ",
    "IndexError: ",
    "InvalidSpec: ",
    "KeyError: ",
    "NameError: ",
    "TypeError: ",
    "UnboundLocalError: ",
)

#: Said in place of why something came that the lesson's own code does not lead to.
_CHANGED = "The lesson's own code leads to something else: has a cell been changed?"
_REPAIRED = "Repaired: with this code the outage does not happen."


@immutable
class Raised:
    """An exception, kept as plain text so that an observation can be compared and written by hand."""

    #: The exception's class name, such as ``ProcessDied``.
    type: str
    #: Its message.
    message: str = ""

    @classmethod
    def of(cls, error: BaseException) -> Raised:
        """Keep what `error` says."""
        return cls(type(error).__name__, str(error))

    def __str__(self) -> str:
        return f"{self.type}: {self.message}".rstrip(": ")


@immutable
class Step:
    """One line of a script that is a plain table; `Trial` can do more.

    ``call``, ``cast`` and ``kill`` mean what they mean on a sandbox; ``state`` reads a process's state. After
    a ``kill`` the next step waits until its supervisor has decided what to do about it.
    """

    verb: Literal["call", "cast", "kill", "state"]
    #: The registered name.
    target: str
    message: Any = None
    #: Under which name the answer is kept; None: it is not kept.
    label: str | None = None
    #: Whether this message ends the process, so that the next step has to wait as after a ``kill``.
    ends: bool = False


@immutable
class Observation:
    """All that a check may know: the recorded events, the answers that came, and what was raised on the way."""

    events: tuple[Event, ...] = ()
    #: The answer of each labelled step, or a `Raised`.
    answers: Mapping[str, Any] = field(default_factory=dict)
    #: What ended the observation early, such as a refused specification; None if it went to its end.
    crash: Raised | None = None
    #: The calls from outside, oldest first, with their answers. A prediction is compared with these: a variable of the
    #: notebook may come from another step.
    calls: tuple[Operation, ...] = ()
    #: The sandbox that the notebook works with, where there is one.
    sandbox: str | None = None
    #: Why it was broken off, in the learner's words, such as "'counter' did not answer 'increment' within 5 s."
    broken_off: str | None = None
    #: The end of what the learner's code has printed.
    output: str = ""
    #: The line of the learner's code that raised first, where one did.
    line: str = ""
    #: The exit of a process that this line has caused.
    died: Event | None = None
    #: A line of the learner's code that still has the starter's ``...``: it was not tried.
    blank: str = ""
    #: A line of the learner's code that forgets an ``await``.
    unawaited: str = ""
    #: The schedule under which this was recorded, where the exercise has one.
    steps: tuple[Any, ...] = ()
    #: The seed of that schedule, where it was one of several.
    seed: int | None = None
    #: How the nodes differed from those that the lesson is written for, and what to do about it.
    other_nodes: str | None = None
    #: The cluster during all this, for `Questions.replay`.
    run: Run | None = field(default=None, repr=False, compare=False)

    def of(self, kind: str, name: str | None = None) -> list[Event]:
        """Return the events of one kind, and of one process where `name` is given, oldest first."""
        return [e for e in self.events if e.kind == kind and (name is None or e.name == name)]

    def after(self, event: Event) -> Observation:
        """Return what was seen later than `event`; of equal events the last one counts."""
        place = max(place for place, other in enumerate(self.events) if other == event)
        return replace(self, events=self.events[place + 1 :])

    @property
    def untouched(self) -> bool:
        """Whether the starter's ``...`` is still in the place where the learner's answer belongs."""
        if self.blank:
            return True
        if self.crash is not None:
            return "Ellipsis" in self.crash.message
        return any(answer is ... for answer in self.answers.values())


#: Looks for something in an observation: its evidence (it may be empty) where it is found, None where not.
Finder = Callable[[Observation], Evidence | None]


@immutable
class Mistake:
    """A likely mistake: how it shows, what to tell about it, and the hint that it alone earns."""

    id: str
    found: Finder
    #: What broke, in one or two sentences.
    message: str
    #: What to think about, without giving the answer away.
    hint: str
    #: Python source of an exercise cell that makes this mistake, or what is replaced for that in the worked solution.
    #: The tests run it: it must earn this hint.
    example: str | Mapping[str, str] = ""


@immutable
class Exercise:
    """One exercise of a lesson.

    Options:

    - ``passed``: finds the evidence that the work does what was asked, or None;
    - ``praise``: said when it does;
    - ``script``: what is done to the learner's work before it is judged: a function of a `Trial`, or a table of steps;
    - ``app``: for a table, makes the application from what the learner handed in (default: it is one);
    - ``defines``: the name that the exercise's cell defines, for `Questions.use`;
    - ``mistakes``: the likely ones, the most telling first;
    - ``hints``: general hints, from a nudge to nearly the answer;
    - ``needs_cluster``: the script breaks links or nodes, which this machine alone does not have;
    - ``schedule``: the steps of the script, such as orders and faults, which it gets as its second argument. After a
      failure parts of it are tried, so the worked solution has to pass with each part that `is_fair`;
    - ``schedules``: more of them by their seeds, which are played on a simulated cluster once the first has passed.
    """

    id: str
    title: str
    passed: Finder
    praise: str
    script: tuple[Step, ...] | Callable[..., None] = ()
    app: Callable[[Any], Any] = lambda given: given
    defines: str = ""
    mistakes: tuple[Mistake, ...] = ()
    hints: tuple[str, ...] = ()
    needs_cluster: bool = False
    schedule: tuple[Any, ...] = ()
    schedules: Mapping[int, tuple[Any, ...]] = field(default_factory=dict)


@immutable
class Prediction:
    """A question that is answered before an experiment.

    ``happened`` reads the record and returns ``(choice, evidence)``, None when it has not happened yet, or a sentence
    that says why the record does not show it for certain. The newest evidence is the moment from which the result
    could be known.
    ``why`` is told once it has been seen.
    """

    id: str
    question: str
    choices: Mapping[str, str]
    happened: Callable[[Observation], tuple[str, Evidence] | str | None]
    why: str
    hints: tuple[str, ...] = ()
    #: The name of the process that it is about, for a mark beside this one on the live picture.
    process: str = ""
    #: The choices that a repair of the lesson's own code leads to.
    repaired: tuple[str, ...] = ()


@immutable
class Recall:
    """A question about an earlier lesson, answered from memory; the answer is shown at once."""

    id: str
    question: str
    choices: Mapping[str, str]
    #: The key of the right choice.
    right: str
    why: str


@immutable
class ChartQuestion:
    """A question that is answered from a chart, with immediate feedback. A lesson is complete without it."""

    id: str
    question: str
    choices: Mapping[str, str]
    #: The key of the right choice.
    right: str
    #: Where the chart shows the answer, and the reason for it.
    why: str


Question = Exercise | Prediction | Recall | ChartQuestion


@immutable
class Verdict:
    """What is told to the learner."""

    #: The exercise's or prediction's id.
    about: str
    outcome: Outcome
    message: str
    evidence: tuple[Event | Operation, ...] = ()
    #: The hint that this outcome has earned; empty where there is none of its own.
    hint: str = ""
    #: The id of the mistake that was recognised, if any.
    mistake: str | None = None
    #: The end of what the learner's code has printed while it was tried.
    output: str = ""
    #: The line of the learner's code that raised.
    line: str = ""
    #: Whether this came of something else than the lesson's own experiment, which alone counts for the progress.
    changed: bool = False


def judge(exercise: Exercise, seen: Observation) -> Verdict:
    """Return the first verdict that fits: not tried, no await, no answer, known mistake, bad return, passed, crash."""
    if seen.untouched:
        text = "There is still a ... in the cell above. Replace it, run that cell, then run this one again."
        return Verdict(exercise.id, "not tried", text, line=seen.blank)
    if seen.unawaited and judge(exercise, replace(seen, unawaited="")).outcome != "passed":
        # What else is found comes of this.
        text = "A call in your code was never carried out: there is no await before it."
        return Verdict(exercise.id, "wrong", text, hint=RAISED_HINTS["coroutine"], line=seen.unawaited)
    if seen.broken_off is not None:
        # What is missing from the record is missing because of this, so no other mistake is looked for.
        return Verdict(
            exercise.id, "wrong", seen.broken_off, _exits(seen)[-EXITS:], _hint_for(seen.broken_off)
        )
    slips = [event for event in seen.of("process_exited") if _is_slip(event)]
    for mistake in exercise.mistakes:
        evidence = read(mistake.found, seen)
        # After a slip only a mistake about the slip itself counts.
        if evidence is not None and (not slips or (evidence and all(e in slips for e in evidence))):
            outcome: Outcome = "crashed" if seen.crash is not None or slips else "wrong"
            return Verdict(exercise.id, outcome, mistake.message, tuple(evidence), mistake.hint, mistake.id)
    bad_return = next((event for event in slips if "BadReturn: " in str(event.reason)), None)
    if bad_return is not None:
        return _returned_badly(exercise, bad_return)
    proof = read(exercise.passed, seen) if seen.crash is None and not slips else None
    if proof is not None:
        return Verdict(exercise.id, "passed", exercise.praise, tuple(proof))
    raised = [(f"{label}: ", answer) for label, answer in seen.answers.items() if isinstance(answer, Raised)]
    if seen.crash is not None:
        return _crashed(exercise, seen, str(seen.crash))
    if raised or seen.line or slips:
        return _crashed(exercise, seen, "".join(map(str, raised[0])) if raised else "")
    got = ", ".join(f"{label} = {short(answer)}" for label, answer in seen.answers.items())
    return Verdict(
        exercise.id, "wrong", f"It runs, but does not yet do what was asked. Seen: {got or 'no answers'}."
    )


def _is_slip(event: Event) -> bool:
    return str(event.reason).removeprefix("superlearner.errors.").startswith(_SLIPS)


def _returned_badly(exercise: Exercise, died: Event) -> Verdict:
    """Say what the handler returned, and what it may return instead."""
    said = str(died.reason).partition("BadReturn: ")[2]
    handler, _, rest = said.partition(" returned ")
    if rest.startswith("None"):
        said = f"{handler} returned nothing. Is there a case for each message, and does each case end in a return?"
    elif handler.endswith(".handle_call"):
        value = rest.partition(": return ")[0]
        said = f"{handler} returned {value} and not a Reply. What does the caller get, and what does the process keep?"
    elif rest.startswith("Reply("):
        said = f"{handler} returned a Reply, but nobody waits for an answer there. It returns the new state alone."
    message = f"The process {died.name} died: {said}"
    return Verdict(exercise.id, "crashed", message, (died,), RAISED_HINTS["BadReturn"])


def _crashed(exercise: Exercise, seen: Observation, raised: str) -> Verdict:
    """Say what broke in the learner's words: the process and its reason, rather than what its caller was told."""
    exits = _exits(seen)
    died = seen.died or next((event for event in exits if event.name and "traceback" in event.detail), None)
    first = exits.index(died) if died in exits else max(0, len(exits) - EXITS)
    what = raised if died is None else f"{died.name} died: {died.reason}".replace("superlearner.errors.", "")
    text = f"{BROKE}{what}"
    return Verdict(
        exercise.id, "crashed", text, exits[first : first + EXITS], _hint_for(what), line=seen.line
    )


def _hint_for(what: str) -> str:
    """Return what is worth thinking about after an error that no mistake of the lesson explains."""
    return next((hint for said, hint in RAISED_HINTS.items() if said in what), "")


def compare(
    prediction: Prediction,
    predicted: Any,
    seen: Observation,
    predicted_at: float | None = None,
    *,
    usual: str | None = None,
) -> Verdict:
    """Return the verdict on a prediction, given what was seen afterwards.

    Parameters
    ----------
    prediction
        The question.
    predicted
        The key of the choice; None or ``...``: none was made, so what happened is shown without a judgement.
    seen
        The record.
    predicted_at
        When the choice was made, in seconds since 1970. One made after the result does not count.
    usual
        The key of what the lesson's own code leads to: ``why`` explains only this. None: it explains whatever came.
    """
    happened = read(prediction.happened, seen)
    if happened is None or isinstance(happened, str):
        text = (
            happened
            or "What was asked about has not happened. Run this step from its first cell on; where you have changed a "
            "cell, look there first."
        )
        return Verdict(prediction.id, "not tried", text)
    choice, evidence = happened
    changed = usual not in (None, choice)
    why = prediction.why if not changed else _REPAIRED if choice in prediction.repaired else _CHANGED
    came = f"{prediction.choices[choice]} {why}"
    if predicted is None or predicted is ...:
        text = (
            f"What happened: {came} It is not judged without a prediction: "
            "choose an answer above before you run this, next time."
        )
        return Verdict(prediction.id, "not tried", text, tuple(evidence), changed=changed)
    if predicted_at is not None and predicted_at > known_at(evidence):
        text = (
            f"What happened: {came} You have chosen after that, so it does not count as a prediction. Run this step "
            "again, and choose before anything breaks."
        )
        return Verdict(prediction.id, "not tried", text, tuple(evidence), changed=changed)
    if choice == predicted:
        text = f"As you predicted. {came}"
        return Verdict(prediction.id, "passed", text, tuple(evidence), changed=changed)
    text = f"You predicted: {prediction.choices[predicted]} What happened: {came}"
    return Verdict(prediction.id, "wrong", text, tuple(evidence), changed=changed)


def read(finder: Callable[[Observation], T], seen: Observation) -> T | None:
    """Return what `finder` finds; None also where an answer is of a type that it cannot read."""
    try:
        return finder(seen)
    except (TypeError, AttributeError, KeyError, IndexError, ValueError):
        return None


def known_at(evidence: Evidence) -> float:
    """Return when a result could be known, in seconds since 1970: the time of its newest evidence."""
    if not evidence:
        return inf
    newest = evidence[-1]
    return newest.at if isinstance(newest, Event) else newest.completed or newest.invoked


def _exits(seen: Observation) -> tuple[Event, ...]:
    """Return everything that has ended without having been asked to, oldest first."""
    wanted = ("process_exited", "start_failed", "supervisor_gave_up", "instance_exited")
    return tuple(
        event for event in seen.events if event.kind in wanted and event.reason not in ("normal", "shutdown")
    )
