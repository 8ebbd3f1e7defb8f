"""What a change is, and how a review of it is judged. No failed check tells whether the change is safe."""

import linecache
from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields
from functools import partial
from html import escape
from pathlib import Path

from superlearner.errors import InvalidSpec
from superlearner.teaching import Exercise, Mismatch, Mistake, Trace
from superlearner.testing import Network, NetworkRun

PROTOCOLS = Path(__file__).with_name("protocols")
MAX_STEPS = 25
#: A long sleep takes more steps than the debugger can draw in good time.
MAX_SHOWN = 200
REASONS = ("a", "b", "c")
#: The kinds of step that need no fault, and the fault that allows each of the others.
FREE_STEPS = ("deliver", "request", "wait", "stabilize", "heal")
FAULT_OF = {
    "drop": "lose_message",
    "duplicate": "duplicate_message",
    "timer": "clock_jump",
    "kill": "restart",
    "restart": "restart",
    "partition": "partition",
}


@dataclass(frozen=True)
class Listing:
    """Source code that a notebook shows collapsed."""

    source: str

    def __repr__(self):
        return self.source

    def _repr_html_(self):
        code = f'<pre style="white-space: pre-wrap">{escape(self.source)}</pre>'
        return f"<details><summary>The whole code</summary>{code}</details>"


@dataclass(frozen=True, eq=False, repr=False, kw_only=True)
class ListedNetwork(Network):
    code: Listing


@dataclass(frozen=True, kw_only=True)
class Change:
    id: str
    title: str
    #: The file in `protocols` with the code before the change, and the name of the network in it.
    protocol: str
    variable: str = "network"
    #: The replacements that make the change.
    edits: Mapping[str, str]
    picture: Callable
    hints: tuple[str, ...]
    #: The letter of the reason why it is safe; None if it is not.
    reason: str | None
    #: Shown after a pass.
    explanation: str

    def source(self, version):
        if version not in ("before", "after"):
            raise InvalidSpec(
                f'Pass "before" or "after", as in q.network("{self.id}", "after"); nothing was run.'
            )
        source = (PROTOCOLS / self.protocol).read_text("utf-8")
        if version == "after":
            for old, new in self.edits.items():
                source = source.replace(old, new)
        return source

    def network(self, version):
        """Run the source again, so that the network shares nothing with one that a review has touched."""
        source = self.source(version)
        filename = f"<{self.id}, {version} the change>"
        linecache.cache[filename] = (len(source), None, source.splitlines(keepends=True), filename)
        namespace = {"__name__": "__main__"}
        exec(compile(source, filename, "exec"), namespace)  # noqa: S102 - the lesson's own file
        plain = namespace[self.variable]
        options = {field.name: getattr(plain, field.name) for field in fields(plain) if field.init}
        return ListedNetwork(**options | {"picture": self.picture}, code=Listing(source))


def judge(change, trial):
    draft = change.network("after").run()
    result = None
    try:
        result = trial.run(trial.given, draft, returns=False)
    except InvalidSpec:
        if draft.violation is None:  # otherwise it has merely gone on after the violation
            raise

    network = change.network("after")
    if isinstance(result, str) or (result is not None and not draft.steps):
        finding = judge_approval(change, result)
        traces = [Trace("The changed code", (), network.run())] if finding else []
    else:
        finding, run = judge_rejection(network, draft.script)
        shown = run.branch(min(len(run.steps), MAX_SHOWN))
        traces = [Trace("Your steps on a fresh network", (), shown)] if finding else []
    trial.answers.update(finding=finding, traces=traces)


def judge_approval(change, answer):
    """Return the id of the mistake and the mismatch; None if there is none."""
    reason = str(answer).strip().lower()
    if reason not in REASONS:
        return "no-reason", Mismatch(
            'An approval returns "a", "b" or "c".', "", f"It returns {answer!r:.60}."
        )
    if reason != change.reason:
        required = "The reason is true, and implies that the property always holds."
        return "unsound", Mismatch(required, "", f"Reason {reason} is false, or is not enough.")
    return None


def judge_rejection(network, steps):
    """Return the same for a rejection, and the replay of its steps as far as they are allowed."""
    for done, step in enumerate(steps[:MAX_STEPS]):
        if offence := unlisted(network, step):
            mismatch = Mismatch(
                "Only the listed faults and requests occur.", "", f"Step {done + 1} {offence}."
            )
            return ("unlisted", mismatch), NetworkRun(network, script=steps[:done])

    run = NetworkRun(network, script=steps[:MAX_STEPS])
    [rule] = network.always
    if run.violation and run.violation.property == rule.__name__ and not run.violation.is_error:
        return None, run
    if len(steps) > MAX_STEPS:
        mismatch = Mismatch(f"The run has at most {MAX_STEPS} chosen steps.", "", f"It has {len(steps)}.")
        return ("too-long", mismatch), run
    observed = (
        "It holds after each of your steps."
        if steps
        else "Your function takes no step in the run that it gets."
    )
    return ("survives", Mismatch(f"The run violates {rule.__name__}.", "", observed)), run


def unlisted(network, step):
    """Say what is not allowed about a step; return None if it is allowed."""
    if step.kind not in FREE_STEPS and FAULT_OF.get(step.kind) not in network.allowed:
        return f"is a {step.kind}"
    if step.failing_write and "restart" not in network.allowed:
        return "has a power failure"
    listed = [(word,) for word in network.requests.get(step.member, ())]
    if step.kind == "request" and step.detail not in listed:
        return f"is a request that {step.member} does not offer"
    return None


def found(mistake):
    return lambda seen: () if (finding := seen.answers.get("finding")) and finding[0] == mistake else None


def mismatches(seen):
    if finding := seen.answers.get("finding"):
        yield finding[1]


def mistakes(change):
    """Return the mistakes. Each example makes the worked solution's function return early."""
    # The examples are constants, so that `--without-solutions` can find and remove them.
    if change.reason == "a":
        wrong_approval = {"(run):": "(run):\n    return 'c'"}
    else:
        wrong_approval = {"(run):": "(run):\n    return 'a'"}
    return (
        Mistake(
            "unsound",
            found("unsound"),
            "This reason does not show that the change is safe. Either another one does, or the change can be broken.",
            "Test the reason in the debugger. Can you make it false? If not, can the property fail while it is true?",
            example=wrong_approval,
        ),
        Mistake(
            "no-reason",
            found("no-reason"),
            "This is not one of the reasons.",
            "To approve, return only the letter. To reject, take the steps and return nothing.",
            example={"(run):": "(run):\n    return 'approve'"},
        ),
        Mistake(
            "survives",
            found("survives"),
            "The changed code survives this run. Either another run breaks it, or the change is safe.",
            "Work backwards: which state violates the property, and which step could lead to it?",
            example={"(run):": "(run):\n    run.sleep(0.1)\n    return"},
        ),
        Mistake(
            "unlisted",
            found("unlisted"),
            "The protocol does not claim to survive this step.",
            "The debugger's buttons offer the listed faults and requests. To isolate a member, delay its messages.",
            example={"(run):": "(run):\n    run.partition([])\n    return"},
        ),
        Mistake(
            "too-long",
            found("too-long"),
            "This run is too long for a review.",
            "Leave out the steps that do not matter. A message can stay in flight for ever, at no cost.",
            example={"(run):": f"(run):\n    for _ in range({MAX_STEPS + 1}): run.sleep(0)\n    return"},
        ),
    )


def review(change):
    """Return the exercise of reviewing a change."""
    return Exercise(
        id=change.id,
        title=change.title,
        defines=f"review_{change.id}",
        script=partial(judge, change),
        passed=lambda seen: None if seen.answers["finding"] else (),
        praise=change.explanation,
        mistakes=mistakes(change),
        mismatches=mismatches,
        hints=change.hints,
        traces=lambda seen: seen.answers["traces"],
        network=change.network,
        flags_copies=False,  # everybody who finds the shortest run writes the same steps
    )
