"""The kinds of question, and the pure functions that turn an observation into a verdict.

An `Exercise` declares how the learner's solution is run (``script``), which mistakes are likely, each with a finder and
a hint, and what must hold to pass. `judge` applies these in order; it never runs anything. A `Prediction` is made
before an experiment, and compared with its record afterwards. A `Recall` asks about an earlier lesson, and a
`ChartQuestion` about a chart.

>>> from superlearner.core.history import Event
>>> alive = Exercise("alive", "Start a process", passed=lambda seen: seen.of("process_started"), praise="It runs.")
>>> judge(alive, Observation(events=(Event("process_started", name="counter"),))).outcome
'passed'
>>> judge(alive, Observation(answers={"value": ...})).outcome
'not tried'
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import field, replace
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, TypeVar

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.teaching.grading.comparable import short

if TYPE_CHECKING:
    from superlearner.teaching.grading.recorder import Run
    from superlearner.teaching.protocols.finale import Finale

T = TypeVar("T")
Outcome = Literal["passed", "wrong", "crashed", "not tried"]
#: The start of the message for a crash that none of the exercise's known mistakes explains.
CRASHED = "It crashed during the check. "
#: The number of exits shown as evidence of a crash.
EXITS = 3
#: The events and calls that support a verdict, oldest first.
Evidence = Sequence[Event | Operation]

#: Hints for errors that no known mistake explains, by a part of their message.
RAISED_HINTS = {
    "coroutine": "An `async` function returns a coroutine, not its result. Which call here is missing an `await`?",
    "never end?": "Look for a `while` whose condition stays true. Also, a process does one thing at a time: while it "
    "waits or sleeps, it cannot reply.",
    "in your work has the name": "Each process must be a child of a supervisor, and each supervisor a child of "
    "another, up to the one that you pass to the check.",
    "returned nothing": "A function's result only reaches its caller through `return`.",
    "required positional argument": "A function was called with too few arguments. Compare that call, or the "
    "one that starts the process, with one that works.",
    "CallTimeout": "The reply took longer than this call's timeout. How long can a recovery take?",
    "AttributeError": "A value is not what your code expects. A process keeps nothing in self: its data "
    "arrives in the state argument.",
    "BadReturn": "Every handler must return something: Reply(answer, new_state) for a call, otherwise the new state.",
    "IndexError": "The list is shorter than your code expects. What if it is empty?",
    "KeyError": "The dictionary does not have this key. What if it was removed, or never added?",
    "NameError": "This name is not defined here. Is it spelled exactly as in its definition?",
    "string indices must be integers": "Your code looks up a key in a string. Was it a string from the start? Look "
    "at what each Reply keeps as the state.",
    "unexpected keyword argument": "This function has no such option. `help()` on the function lists its options.",
    "TypeError": "Your code received a value of an unexpected type. Which kinds of message reach it?",
    "UnboundLocalError": "This variable is only assigned on some code paths. Which path led here?",
    "already_started": "Two children register the same name, but a name can refer to only one process.",
}

#: Exit reasons that indicate a programming error. Such a solution never passes, even if a restart hides the error.
_CODE_ERRORS = (
    "AttributeError: ",
    "BadReturn: ",
    "IndexError: ",
    "InvalidSpec: ",
    "KeyError: ",
    "NameError: ",
    "TypeError: ",
    "UnboundLocalError: ",
)

#: Replaces the explanation of a result that the lesson's original code does not produce.
_CHANGED = "The lesson's original code gives a different result. Did you change a cell?"
_NOT_YET = "It runs, but does not yet do what was asked."
_REPAIRED = "Repaired: with this code the outage does not happen."


@immutable
class Raised:
    """An exception as plain text, so that observations can be compared and constructed in tests."""

    #: The exception's class name, such as ``ProcessDied``.
    type: str
    #: Its message.
    message: str = ""

    @classmethod
    def of(cls, error: BaseException) -> Raised:
        """Record the type and message of `error`."""
        return cls(type(error).__name__, str(error))

    def __str__(self) -> str:
        return f"{self.type}: {self.message}".rstrip(": ")


@immutable
class Step:
    """One step of a table-driven script. For anything more complex, write a function that takes a `Trial`.

    ``call``, ``cast`` and ``kill`` mean what they mean on a sandbox; ``state`` reads a process's state. After
    a ``kill`` the next step waits until its supervisor has decided what to do about it.
    """

    verb: Literal["call", "cast", "kill", "state"]
    #: The registered name.
    target: str
    message: Any = None
    #: The key under which the reply is recorded; None discards it.
    label: str | None = None
    #: Whether this message makes the process exit, so that the next step waits as it does after a ``kill``.
    ends: bool = False


@immutable
class Observation:
    """Everything a check can see: the recorded events, the replies, and any exceptions."""

    events: tuple[Event, ...] = ()
    #: The reply to each labelled step, or a `Raised`.
    answers: Mapping[str, Any] = field(default_factory=dict)
    #: The exception that ended the run early, such as an invalid spec; None if the run completed.
    crash: Raised | None = None
    #: The calls from outside, oldest first, with their replies. Predictions use these, because a variable in the
    #: notebook may come from another step.
    calls: tuple[Operation, ...] = ()
    #: The sandbox that the notebook uses, if any.
    sandbox: str | None = None
    #: Why the run was aborted, worded for the learner, such as "'counter' did not answer 'increment' within 5 s."
    broken_off: str | None = None
    #: What the learner's code printed, in the order of time; each line has its seconds since `began`.
    output: str = ""
    #: The first line of the learner's code that raised, if any.
    line: str = ""
    #: The exit of a process that this line has caused.
    died: Event | None = None
    #: A line of the learner's code that still has the starter's ``...``: it was not tried.
    blank: str = ""
    #: A line of the learner's code that forgets an ``await``.
    unawaited: str = ""
    #: The schedule of this run, if the exercise has one.
    steps: tuple[Any, ...] = ()
    #: The seed of that schedule, if it was one of several.
    seed: int | None = None
    #: How the nodes differed from those that the lesson is written for, and what to do about it.
    other_nodes: str | None = None
    #: The recording of the cluster, for `Questions.replay`.
    run: Run | None = field(default=None, repr=False, compare=False)
    #: The faults with which an `Explore` caused this failure, in words.
    faults: tuple[str, ...] = ()
    #: After a pass: how many runs with faults the exercise's `Explore` searches made.
    explored: int = 0
    #: That search, and the token that repeats its run.
    found_by: tuple[Explore, str] | None = None
    #: The error of an action of the check itself, after which the run was aborted.
    spoilt: Raised | None = None
    #: Whether `steps` are a simplified version of the schedule that failed.
    shrunk: bool = False
    #: Unix time at which the run began.
    began: float = 0.0
    #: The runs of a `superlearner.testing.Network` that an experiment has started.
    runs: tuple[Any, ...] = field(default=(), repr=False, compare=False)

    def of(self, kind: str, name: str | None = None) -> list[Event]:
        """Return the events of one kind, and of one process where `name` is given, oldest first."""
        return [e for e in self.events if e.kind == kind and (name is None or e.name == name)]

    def after(self, event: Event) -> Observation:
        """Return the observation after the last occurrence of `event`."""
        place = max(place for place, other in enumerate(self.events) if other == event)
        return replace(self, events=self.events[place + 1 :])

    @property
    def untouched(self) -> bool:
        """Whether the starter's ``...`` has not been replaced."""
        if self.blank:
            return True
        if self.crash is not None:
            return "Ellipsis" in self.crash.message
        return any(answer is ... for answer in self.answers.values())


#: Searches an observation; returns the evidence, which may be empty, or None if it finds nothing.
Finder = Callable[[Observation], Evidence | None]


@immutable
class Mismatch:
    """A requirement that a run has broken, with the names, times and numbers that decide it."""

    #: One sentence, in the words of the lesson.
    requirement: str
    #: What it demands in this run; empty if `observed` says that too.
    expected: str
    observed: str
    #: Shown if no `Mistake` is recognised.
    evidence: Evidence = ()


@immutable
class Mistake:
    """A likely mistake: how to recognise it, what to tell the learner, and its specific hint."""

    id: str
    found: Finder
    #: What broke, in one or two sentences.
    message: str
    #: What to think about, without giving the answer away.
    hint: str
    #: Python source of an exercise cell that makes this mistake, or replacements to apply to the worked solution.
    #: The tests check that it gets this hint.
    example: str | Mapping[str, str] = ""


@immutable
class Explore:
    """Runs an exercise's script under `superlearner.testing.explore`, with a fault at every step.

    Faults strike inside ``with trial.explored():``. Each run is judged as the exercise prescribes.
    """

    #: The workload, which the script gets as its second argument.
    steps: tuple[Any, ...] = ()
    #: The budget; it counts runs, so a verdict is the same on any machine.
    runs: int = 50
    #: As for `explore`, with the sandbox names of the `Trial`; the unnamed sandbox is ``main``. None: the default.
    faults: tuple[str, ...] | None = None
    seed: int = 0
    nodes: int | tuple[str, ...] = 3
    #: What that block does, for a fault at its edge: "just before order 2".
    during: str = "the steps under test"


@immutable
class Trace:
    """A run that a script describes in its own words, step by step."""

    heading: str
    #: For each step: the seconds since the start of the run or None, a mark, and a sentence.
    steps: Sequence[tuple[float | None, str, str]]
    #: A run of a `superlearner.testing.Network`, which opens in the debugger instead.
    run: Any = field(default=None, repr=False, compare=False)
    #: Drawn in place of the recorded replay: another replay's view, or a function that returns a list of `Plot`.
    visual: Any = field(default=None, repr=False, compare=False)


@immutable
class Exercise:
    """One exercise of a lesson.

    Options:

    - ``passed``: finds the evidence that the work does what was asked, or None;
    - ``praise``: the message shown when it does;
    - ``script``: how the solution is exercised: a function that takes a `Trial`, or a table of steps;
    - ``app``: for a table, builds the application from the learner's solution (default: use it as it is);
    - ``defines``: the name that the exercise's cell defines, for `Questions.use`;
    - ``mistakes``: the likely mistakes, most specific first;
    - ``mismatches``: yields the requirements that a failed run has broken. The first one is shown;
    - ``hints``: general hints, from a nudge to nearly the answer;
    - ``needs_cluster``: the script injects link or node faults, so it needs a cluster;
    - ``schedule``: the steps of the script, such as orders and faults, which it gets as its second argument;
    - ``schedules``: further schedules by seed, run on a simulated cluster once the first has passed;
    - ``simpler``: yields simpler versions of a schedule, boldest first, with which a failure is shrunk;
    - ``costs``: reads measurements such as ``{"Messages per write": 6}`` from a run that passed; lower is better. The
      learner sees them beside those of the worked solution, which is run in the same way;
    - ``explore``: searches for a fault that breaks the solution, run once all schedules have passed;
    - ``traces``: for a script that judges and measures simulations of its own, reads the runs to show in place of the
      recorded evidence;
    - ``benchmark``: the part of such a script that measures the ``costs``. The worked solution runs only this;
    - ``rerun``: for such a script, repeats only the failure in the record that it gets as its second argument;
    - ``network``: builds the `superlearner.testing.Network` that it judges a solution on, for `Questions.network`;
    - ``finale``: what `Questions.finale` does with a solution on the real cluster.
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
    costs: Callable[[Observation], Mapping[str, float]] | None = None
    explore: tuple[Explore, ...] = ()
    traces: Callable[[Observation], Sequence[Trace]] | None = None
    benchmark: Callable[..., None] | None = None
    network: Callable[[Any], Any] | None = None
    finale: Finale | None = None
    mismatches: Callable[[Observation], Iterable[Mismatch]] = lambda _seen: ()
    simpler: Callable[[tuple[Any, ...]], Iterable[tuple[Any, ...]]] = lambda _steps: ()
    rerun: Callable[[Any, Observation], None] | None = None


@immutable
class Prediction:
    """A question that is answered before an experiment.

    ``happened`` reads the record and returns ``(choice, evidence)``, None when it has not happened yet, or a sentence
    that says why the record does not show it for certain. The newest evidence is the moment from which the result
    could be known.
    ``why`` is shown after the result.
    """

    id: str
    question: str
    choices: Mapping[str, str]
    happened: Callable[[Observation], tuple[str, Evidence] | str | None]
    why: str
    hints: tuple[str, ...] = ()
    #: The name of the process in question, which is marked on the stage.
    process: str = ""
    #: The choices that result when the learner fixes the lesson's code.
    repaired: tuple[str, ...] = ()
    #: What the experiment relies on that is not simulated, such as ``"a memory limit"``. If set, the prediction is
    #: judged only on a real cluster.
    needs_real: str = ""


@immutable
class Recall:
    """A question about an earlier lesson, answered from memory, with immediate feedback."""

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


@immutable
class Puzzle:
    """A subtly wrong protocol, which the learner breaks with the debugger's buttons."""

    id: str
    title: str
    goal: str
    #: A Python file that defines ``network``. Only its faults get buttons; they must include ``delay_message``.
    protocol: Path
    hints: tuple[str, ...]
    #: The shortest known run, as the accessible names of its buttons.
    solution: tuple[str, ...]
    #: The replacements in the source that correct it, why they do, and the real case; the last two in Markdown.
    fix: Mapping[str, str]
    why: str
    incident: str
    #: The messages that a button casts to each member.
    requests: Mapping[str, tuple[str, ...]] = field(default_factory=dict)

    @property
    def par(self) -> int:
        """The number of steps of the shortest known run."""
        return len(self.solution)

    def source(self, *, fixed: bool = False) -> str:
        """Return the protocol's code, with or without the fix."""
        source = self.protocol.read_text("utf-8")
        for wrong, right in self.fix.items() if fixed else ():
            source = source.replace(wrong, right)
        return source


Question = Exercise | Prediction | Recall | ChartQuestion | Puzzle


@immutable
class Verdict:
    """The result of a check, as shown to the learner."""

    #: The exercise's or prediction's id.
    about: str
    outcome: Outcome
    message: str
    evidence: tuple[Event | Operation, ...] = ()
    #: The hint specific to this outcome; empty if there is none.
    hint: str = ""
    #: The id of the mistake that was recognised, if any.
    mistake: str | None = None
    #: See `Observation`.
    output: str = ""
    #: The line of the learner's code that raised.
    line: str = ""
    #: Whether the learner changed the experiment. Only the original one counts towards progress.
    changed: bool = False
    #: After a pass, each cost of the exercise: its label, the learner's value and the worked solution's.
    costs: tuple[tuple[str, float, float], ...] = ()
    #: See `Exercise`.
    traces: tuple[Trace, ...] = ()
    mismatch: Mismatch | None = None
    #: Unix time from which the times in `output` count.
    began: float = 0.0
    #: Shown in place of the outcome.
    label: str = ""


def judge(exercise: Exercise, seen: Observation) -> Verdict:
    """Return the first verdict that applies: not tried, no await, no reply, mistake, bad return, passed, crash."""
    verdict = _first_verdict(exercise, seen)
    # A run that has ended early would break requirements that are not the cause.
    if verdict.outcome in ("passed", "not tried") or seen.broken_off or seen.unawaited or seen.crash:
        return verdict
    mismatch = read(lambda seen: next(iter(exercise.mismatches(seen)), None), seen)
    if mismatch is not None and verdict.outcome == "wrong" and verdict.mistake is None:
        verdict = replace(verdict, message=_NOT_YET, evidence=tuple(mismatch.evidence))
    return replace(verdict, mismatch=mismatch)


def _first_verdict(exercise: Exercise, seen: Observation) -> Verdict:
    if seen.untouched:
        text = "There is still a ... in the cell above. Replace it, run that cell, then run this one again."
        return Verdict(exercise.id, "not tried", text, line=seen.blank)
    if seen.spoilt is not None:
        text = f"The check itself has failed, so your code was not judged. Run it again. {seen.spoilt}"
        return Verdict(exercise.id, "not tried", text)
    if seen.unawaited and judge(exercise, replace(seen, unawaited="")).outcome != "passed":
        # Any other finding would be a consequence of this.
        text = "A call in your code never ran, because it is missing an await."
        return Verdict(exercise.id, "wrong", text, hint=RAISED_HINTS["coroutine"], line=seen.unawaited)
    if seen.broken_off is not None:
        # The record is incomplete, so other findings would be unreliable.
        return Verdict(
            exercise.id, "wrong", seen.broken_off, _exits(seen)[-EXITS:], _hint_for(seen.broken_off)
        )
    errors = [event for event in seen.of("process_exited") if _is_code_error(event)]
    for mistake in exercise.mistakes:
        evidence = read(mistake.found, seen)
        # After a programming error, only a mistake about that error counts.
        if evidence is not None and (not errors or (evidence and all(e in errors for e in evidence))):
            outcome: Outcome = "crashed" if seen.crash is not None or errors else "wrong"
            return Verdict(exercise.id, outcome, mistake.message, tuple(evidence), mistake.hint, mistake.id)
    bad_return = next((event for event in errors if "BadReturn: " in str(event.reason)), None)
    if bad_return is not None:
        return _bad_return(exercise, bad_return)
    proof = read(exercise.passed, seen) if seen.crash is None and not errors else None
    if proof is not None:
        return Verdict(exercise.id, "passed", exercise.praise, tuple(proof))
    raised = [(f"{label}: ", answer) for label, answer in seen.answers.items() if isinstance(answer, Raised)]
    if seen.crash is not None:
        return _crashed(exercise, seen, str(seen.crash))
    if raised or seen.line or errors:
        return _crashed(exercise, seen, "".join(map(str, raised[0])) if raised else "")
    got = ", ".join(f"{label} = {short(answer)}" for label, answer in seen.answers.items())
    return Verdict(exercise.id, "wrong", f"{_NOT_YET} Seen: {got or 'no answers'}.")


def _is_code_error(event: Event) -> bool:
    return str(event.reason).removeprefix("superlearner.errors.").startswith(_CODE_ERRORS)


def _bad_return(exercise: Exercise, died: Event) -> Verdict:
    """Return the verdict on a handler that returned an invalid value."""
    text = str(died.reason).partition("BadReturn: ")[2]
    handler, _, rest = text.partition(" returned ")
    if rest.startswith("None"):
        text = f"{handler} returned nothing. Is there a case for each message, and does each case end in a return?"
    elif handler.endswith(".handle_call"):
        value = rest.partition(": return ")[0]
        text = f"{handler} returned {value} and not a Reply. What does the caller get, and what does the process keep?"
    elif rest.startswith("Reply("):
        text = f"{handler} returned a Reply, but no caller is waiting for one. Return only the new state."
    message = f"The process {died.name} died: {text}"
    return Verdict(exercise.id, "crashed", message, (died,), RAISED_HINTS["BadReturn"])


def _crashed(exercise: Exercise, seen: Observation, raised: str) -> Verdict:
    """Return the verdict on a crash, with the process's exit reason rather than its caller's error."""
    exits = _exits(seen)
    died = seen.died or next((event for event in exits if event.name and "traceback" in event.detail), None)
    first = exits.index(died) if died in exits else max(0, len(exits) - EXITS)
    what = raised if died is None else f"{died.name} died: {died.reason}".replace("superlearner.errors.", "")
    text = f"{CRASHED}{what}"
    return Verdict(
        exercise.id, "crashed", text, exits[first : first + EXITS], _hint_for(what), line=seen.line
    )


def _hint_for(what: str) -> str:
    """Return the hint for an error that none of the lesson's mistakes explains."""
    return next((hint for text, hint in RAISED_HINTS.items() if text in what), "")


def compare(
    prediction: Prediction,
    predicted: Any,
    seen: Observation,
    predicted_at: float | None = None,
    *,
    usual: str | None = None,
    real: bool = True,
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
        When the choice was made, as Unix time. One made after the result does not count.
    usual
        The choice that the lesson's original code produces; ``why`` is shown only for it. None: always.
    real
        Whether the experiment ran on real processes.
    """
    if prediction.needs_real and not real:
        text = (
            f"This experiment needs real processes: it relies on {prediction.needs_real}, which is not simulated. "
            "Ignore its output here, and run it with `superlearner lab` on Linux or on Binder."
        )
        return Verdict(prediction.id, "not tried", text)
    happened = read(prediction.happened, seen)
    if happened is None or isinstance(happened, str):
        text = (
            happened
            or "What the question asks about did not happen. Run this step from its first cell; "
            "if you changed a cell, look there first."
        )
        return Verdict(prediction.id, "not tried", text)
    choice, evidence = happened
    changed = usual not in (None, choice)
    why = prediction.why if not changed else _REPAIRED if choice in prediction.repaired else _CHANGED
    result = f"{as_sentence(prediction.choices[choice])} {why}"
    if predicted is None or predicted is ...:
        text = (
            f"What happened: {result} It is not judged without a prediction: "
            "next time, choose an answer above before you run this cell."
        )
        return Verdict(prediction.id, "not tried", text, tuple(evidence), changed=changed)
    if predicted_at is not None and predicted_at > known_at(evidence):
        text = (
            f"What happened: {result} You chose afterwards, so it does not count as a prediction. Run this step "
            "again, and choose before anything breaks."
        )
        return Verdict(prediction.id, "not tried", text, tuple(evidence), changed=changed)
    if choice == predicted:
        text = f"As you predicted. {result}"
        return Verdict(prediction.id, "passed", text, tuple(evidence), changed=changed)
    text = f"You predicted: {as_sentence(prediction.choices[predicted])} What happened: {result}"
    return Verdict(prediction.id, "wrong", text, tuple(evidence), changed=changed)


def as_sentence(text: str) -> str:
    """Add a full stop to a choice that ends in a word or a number.

    >>> as_sentence("30"), as_sentence("It restarts.")
    ('30.', 'It restarts.')
    """
    return f"{text}." if text[-1:].isalnum() else text


def read(finder: Callable[[Observation], T], seen: Observation) -> T | None:
    """Return the result of `finder`, or None if it fails on a reply of an unexpected type."""
    try:
        return finder(seen)
    except (TypeError, AttributeError, KeyError, IndexError, ValueError):
        return None


def known_at(evidence: Evidence) -> float:
    """Return the Unix time at which a result became known: that of its newest evidence."""
    if not evidence:
        return inf
    newest = evidence[-1]
    return newest.at if isinstance(newest, Event) else newest.completed or newest.invoked


def _exits(seen: Observation) -> tuple[Event, ...]:
    """Return the unintended exits and failures, oldest first."""
    wanted = ("process_exited", "start_failed", "supervisor_gave_up", "instance_exited")
    return tuple(
        event for event in seen.events if event.kind in wanted and event.reason not in ("normal", "shutdown")
    )
