"""What a lesson's ``check.py`` is written with: the kinds of question, what a check observes, and its verdict.

An `Exercise` declares how the learner's solution is run (``script``), which mistakes are likely, each with a finder and
a hint, and what must hold to pass. A `Prediction` is made before an experiment, and compared with its record
afterwards. A `Recall` asks about an earlier lesson, and a `ChartQuestion` about a chart.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import field, replace
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event

if TYPE_CHECKING:
    from superlearner.otp.lowlevel import Finding
    from superlearner.teaching.protocols.finale import Finale
    from superlearner.testing.histories import HistoryReport
    from superlearner.views.replay.recording import Recording

AbortCode = Literal["no_reply"]
Outcome = Literal["passed", "wrong", "crashed", "not tried"]
#: The events and calls that support a verdict, oldest first.
Evidence = Sequence[Event | Operation]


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
class RecordedRun:
    """What a replay needs of an experiment or a check."""

    recording: Recording
    #: The id of the first sandbox, and the prefix of the others.
    id: str
    #: Unix time at which the clean-up began.
    until: float = inf
    #: For each call by its ``number``, the ``seq`` of the newest event that had arrived when it ended.
    preceding: dict[int, int] = field(default_factory=dict, compare=False)
    #: What the stage says about the options of sandboxes and processes, by their keys.
    notes: dict[str, str] = field(default_factory=dict, compare=False)
    #: The names of the sandboxes that each hold a case of their own.
    cases: set[str] = field(default_factory=set, compare=False)
    #: For each lane that participants share, the pattern of their names.
    groups: dict[str, str] = field(default_factory=dict, compare=False, kw_only=True)
    #: The calls that only measure something for the check: the ``number`` of each, by the id of its reports.
    probes: dict[str, int] = field(default_factory=dict, compare=False)

    @property
    def real(self) -> bool:
        """Whether the cluster consisted of real processes."""
        return self.recording.real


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
    #: Why the run was aborted, worded for the learner; None if it was not.
    aborted: str | None = None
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
    run: RecordedRun | None = field(default=None, repr=False, compare=False)
    #: The faults with which an `Explore` caused this failure, in words.
    faults: tuple[str, ...] = ()
    #: After a pass: how many runs with faults the exercise's `Explore` searches made.
    explored: int = 0
    #: That search, and the token that repeats its run.
    found_by: tuple[Explore, str] | None = None
    #: The error of an action of the check itself, after which the run was aborted.
    check_error: Raised | None = None
    #: Whether `steps` are a simplified version of the schedule that failed.
    shrunk: bool = False
    #: Unix time at which the run began.
    began: float = 0.0
    #: The runs of a `superlearner.testing.Network` that an experiment has started.
    runs: tuple[Any, ...] = field(default=(), repr=False, compare=False)
    #: Mistakes that are independent of the exercise, such as a misspelt handler; each has a ``text`` and a ``line``.
    findings: tuple[Finding, ...] = ()
    #: The faults that were already active when the run was to begin, in words. Such a run is not judged.
    forgotten_faults: tuple[str, ...] = ()
    #: The error that ended an experiment's block, after the number of the line that raised it.
    ended_by: tuple[int, Raised] | None = None
    #: The kind of `aborted`: ``"no_reply"`` if the check waited in vain for a process's reply, and otherwise None.
    abort_code: AbortCode | None = None
    #: After a pass: whether the check's first run, before its `Exercise.schedules`, was on real processes.
    began_real: bool = False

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
class Headline:
    """What is certain about a failure before its run is shrunk."""

    outcome: Outcome
    text: str


#: Plays one of a check's runs on a solution, out of turn; returns the headline if it fails.
Preview = Callable[[Any], Headline | None]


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
    - ``likely``: the seeds of late schedules that often fail. They are previewed first; the verdict stays the same;
    - ``simpler``: yields simpler versions of a schedule, boldest first, with which a failure is shrunk;
    - ``costs``: reads measurements such as ``{"Messages per write": 6}`` from a run that passed; lower is better. The
      learner sees them beside those of the worked solution, which is run in the same way;
    - ``explore``: searches for a fault that breaks the solution, run once all schedules have passed;
    - ``traces``: for a script that judges and measures simulations of its own, reads the runs to show in place of the
      recorded evidence;
    - ``benchmark``: the part of such a script that measures the ``costs``. The worked solution runs only this;
    - ``rerun``: for such a script, repeats only the failure in the record that it gets as its second argument;
    - ``preview``: for such a script, plays a ``likely`` run on a solution, and returns its `Headline` if it fails;
    - ``warnings``: reads sentences that say why the verdict may mean less than it seems to. They follow its message;
    - ``network``: builds the `superlearner.testing.Network` that it judges a solution on, for `Questions.network`;
    - ``finale``: what `Questions.finale` does with a solution on the real cluster;
    - ``budget``: upper limits on the ``costs``, which `exercise` enforces. A verdict charts the attempts against them;
    - ``starter_mistake``: for a starter that runs and fails instead of having a ``...``, the id of its mistake;
    - ``includes``: the id of an earlier exercise whose requirements this one checks too, so that a pass earns both;
    - ``flags_copies``: whether marking notes a solution that equals the worked one. Turn it off if honest answers do.

    In a schedule, the faults ``crash``, ``kill`` and ``freeze`` correspond to ``kill_process``, ``kill_sandbox`` and
    ``pause_node`` of ``cluster.chaos``.

    The check summarises the record in at most six steps, and opens its replay at the deciding moment. As a mistake's
    evidence, return the events and calls with the cause first and the damage last. If the replay would show your test
    rig, give a ``Trace`` a ``visual``, or draw the learner's own calls with ``trial.show_call``.

    Generate ``schedules`` with ``superlearner.teaching.seeds.combined``, which lets every two conditions meet. A
    failed schedule is shrunk through the candidates that ``simpler(steps)`` yields, for as long as it breaks the same
    requirement. If a schedule with faults fails, the searches run too, and a shrunk failure that they find is shown
    instead.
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
    warnings: Callable[[Observation], Iterable[str]] = lambda _seen: ()
    budget: Mapping[str, float] = field(default_factory=dict)
    starter_mistake: str | None = None
    includes: str = ""
    flags_copies: bool = True
    likely: tuple[int | str, ...] = ()
    preview: Callable[[Any, Any], Headline | None] | None = None


@immutable
class Prediction:
    """A question that is answered before an experiment.

    ``happened`` reads the record and returns ``(choice, evidence)``, None when it has not happened yet, or a sentence
    that says why the record does not show it for certain. The newest evidence is the moment from which the result
    could be known. The replay rests on the last piece of evidence, and keeps the others in view.
    ``why`` is shown after the result. A lesson without solutions has neither ``why`` nor ``repaired``.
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
    #: Whether the experiment's sandboxes deliberately have a state that cannot be saved. The terminal then does not
    #: warn about them when the lab stops and starts.
    broken: bool = False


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
    """A subtly wrong protocol, which the learner breaks with the debugger's buttons.

    The buttons in a ``solution`` have names such as ``Write: alpha`` (a request),
    ``Drop: ('stored', beta) from beta to alpha`` (likewise Deliver and Duplicate), ``Time out: alpha`` (likewise
    Restart and Kill), ``Split: alpha, beta`` (the members to cut off) and ``Heal``. If a step is not a button,
    ``lessons check --run`` lists the buttons at that point, so you can find the names one by one.
    """

    id: str
    title: str
    goal: str
    #: A Python file that defines ``network``. Only its faults get buttons; they must include ``delay_message``.
    protocol: Path
    hints: tuple[str, ...]
    #: The shortest known run, as the accessible names of its buttons.
    solution: tuple[str, ...]
    #: The replacements in the source that correct it, why they do, and the real case; the last two in Markdown.
    #: An impossibility result has no replacements, and ``why`` explains it. The real case is optional.
    fix: Mapping[str, str]
    why: str
    incident: str = ""
    #: The messages that a button casts to each member.
    requests: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    #: Draws each step, as for `superlearner.testing.Network`. It is kept apart from the source that the learner reads.
    picture: Callable[[Any], Iterable[Any]] | None = None

    @property
    def par(self) -> int:
        """The number of steps of the shortest known run."""
        return len(self.solution)

    def source(self, *, fixed: bool = False) -> str:
        """Return the protocol's code, with or without the fix."""
        source = self.protocol.read_text("utf-8")
        if fixed:
            for wrong, right in self.fix.items():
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
    #: See `Observation`. They are shown in place of `message` and `line`, which repeat the first one.
    findings: tuple[Finding, ...] = ()
    #: The part of `message` that explains an experiment's outcome.
    why: str = ""
    #: The violated history of a run on a real cluster, which is drawn below the message.
    report: HistoryReport | None = field(default=None, repr=False, compare=False)
    #: Why the outcome is ``not tried``, where a program acts on it: a ``...`` is left, or the check itself has failed.
    reason_code: Literal["untouched", "check_failed"] | None = None


def title_of(question: Question) -> str:
    """Return a question as the learner sees it."""
    return question.title if isinstance(question, Exercise | Puzzle) else question.question


def read[T](finder: Callable[[Observation], T], seen: Observation) -> T | None:
    """Return the result of `finder`, or None if it fails on a reply of an unexpected type."""
    try:
        return finder(seen)
    except TypeError, AttributeError, KeyError, IndexError, ValueError:
        return None


def read_evidence(subject: Exercise | Mistake, seen: Observation) -> Evidence | None:
    """Return the evidence that an exercise was passed or a mistake was made; None if there is none."""
    name, finder = ("found", subject.found) if isinstance(subject, Mistake) else ("passed", subject.passed)
    evidence = read(finder, seen)
    if isinstance(evidence, bool):  # only None means no, so False would mean yes
        raise TypeError(
            f"In the lesson's checks, `{name}` of {subject.id!r} returned {evidence}, so nothing was judged. "
            "Return the evidence (a list of events and calls, which may be empty) instead of True, and None "
            "instead of False."
        )
    return evidence


def known_at(evidence: Evidence) -> float:
    """Return the Unix time at which a result became known, from its newest evidence."""
    if not evidence:
        return inf
    newest = evidence[-1]
    return newest.at if isinstance(newest, Event) else newest.completed or newest.invoked
