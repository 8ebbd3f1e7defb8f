"""Plays a story with the learner's actors on a simulated cluster, and records the first rule that they break."""

import re
import zlib
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, NoReturn

from superlearner.teaching import Exercise, Explore, Mismatch, Mistake, Observation, Trial, finders

#: Virtual seconds that a call may take, even through a failover.
PATIENCE = 60
#: Real seconds that the learner's function may take. It waits for the cluster, which is slow on a busy machine.
TIME_LIMIT = 20
#: With this label, the replay also shows the calls between actors.
TRACED = {"superlearner-traced": "yes"}
#: The kinds of event that a verdict cites.
_CAUSES = ("fault_injected", "sandbox_destroyed", "sandbox_reloaded")


@dataclass(frozen=True)
class Rule:
    """A requirement of a stage. A mistake is recognised by the rule that it breaks."""

    id: str
    text: str


@dataclass(frozen=True)
class Story:
    """One scripted test."""

    #: Its steps, for the verdict.
    text: str
    play: Callable[[Shop], None]

    def __str__(self) -> str:
        return self.text


REOPENS = Rule("reopen", "Opening it again keeps its state.")
FEW_SHARDS = Rule("shards", "The collection has at most two shards.")
NO_FAILED_CALL = Rule("failed-call", "No timer or stored call raises.")


class NothingOpened(Exception):
    """The learner's function has ignored its name, so there is no run to show."""


class _Broken(Exception):
    """Ends a story at its first broken rule."""


class _TracingCluster:
    """The cluster that the learner's function gets."""

    def __init__(self, cluster: Any) -> None:
        self._cluster = cluster

    def __getattr__(self, name: str) -> Any:
        return getattr(self._cluster, name)

    def actor(self, what: Any, /, *args: Any, **options: Any) -> Any:
        return self._cluster.actor(what, *args, **_traced(what, options))

    def actors(self, what: Any, /, *args: Any, **options: Any) -> Any:
        return self._cluster.actors(what, *args, **_traced(what, options))


def _traced(what: Any, options: dict[str, Any]) -> dict[str, Any]:
    is_lookup = isinstance(what, str)
    return options if is_lookup else {"labels": TRACED} | options


class Shop:
    """What a story acts on. Sandboxes have the short names that the verdict shows, such as ``hall``."""

    def __init__(self, trial: Trial) -> None:
        self.trial = trial
        self.cluster: Any = _TracingCluster(trial.cluster)

    def id(self, name: str) -> str:
        return str(self.trial.sandbox(name).id)

    def open(self, name: str) -> Any:
        """Call the learner's function, and return its proxy."""
        proxy = self.trial.run(self.trial.given, self.cluster, self.id(name), timeout=TIME_LIMIT)
        if not self._sandboxes(name):
            raise NothingOpened(f"Your function has opened nothing under the name {name!r}.")
        return proxy

    def cite(self, pattern: str) -> None:
        """If a rule is broken, show the calls that match a regular expression, besides the timers."""
        self.trial.answers["cited"] = pattern

    def home_of(self, name: str, key: str) -> str:
        """Return the id of the shard that has an entity."""
        shards = self._sandboxes(name)
        return shards[zlib.crc32(key.encode()) % len(shards)]

    def _sandboxes(self, name: str) -> list[str]:
        ids = (info.id for info in self.cluster.sandboxes())
        return sorted(id for id in ids if f"{id}-".startswith(f"{self.id(name)}-"))

    def call(self, proxy: Any, method: str, *args: Any) -> Any:
        """Call a method, and return its reply."""
        return getattr(proxy, method)(*args).result(PATIENCE)

    def sleep_until(self, time: float) -> None:
        self.cluster.sleep(max(0, time - self.trial.now()))

    def lose_calls(
        self, sender: str, receiver: str, seconds: float, meanwhile: Callable[[], Any] = lambda: None
    ) -> Any:
        """Freeze a receiver for a while, and then kill both sandboxes, so that the calls in flight are lost."""
        chaos = self.cluster.chaos
        with chaos.pause_sandbox(receiver):
            result = meanwhile()
            self.cluster.sleep(seconds)
            chaos.kill_sandbox(sender)
            chaos.kill_sandbox(receiver)
        return result

    def expect(self, rule: Rule, what: str, observed: Any, expected: Any) -> None:
        """End the story unless a value is as expected. A failed timer or stored call is the likelier cause."""
        if observed != expected:
            self.expect_no_failed_call()
            self.fail(rule, f"{what}: {expected!r}", repr(observed))

    def expect_few_shards(self, name: str) -> None:
        if (count := len(self._sandboxes(name))) > 2:
            self.fail(FEW_SHARDS, "2 shards", f"{count} shards, each an OS process")

    def expect_no_failed_call(self, rule: Rule = NO_FAILED_CALL) -> None:
        for call in self.cluster.failed_calls():
            self.fail_for(call, rule, f"a call of {call.method} has failed with {call.error}")

    def fail_for(self, call: Any, rule: Rule, observed: str) -> NoReturn:
        """End the story because of a failed call, at which the replay then opens."""
        self.trial.answers["failed at"] = call.at
        self.fail(rule, "no failed call", observed)

    def fail(self, rule: Rule, expected: str, observed: str) -> NoReturn:
        self.trial.answers["broken"] = rule
        self.trial.answers["mismatch"] = Mismatch(rule.text, expected, observed)
        raise _Broken


def _play(trial: Trial, stories: tuple[Story, ...]) -> None:
    with suppress(_Broken):
        for story in stories:  # none on the learner's own cluster
            story.play(Shop(trial))


def evidence(seen: Observation) -> list[Any]:
    """Return the steps that have led to a broken rule. The last one breaks it."""
    if seen.answers.get("broken") is FEW_SHARDS:
        return list(seen.of("sandbox_started")[-1:])
    calls = finders.recorded_calls(seen)
    own = [call for call in calls if call.client == "the check"]
    raised = [call for call in calls if call.has_raised and call.kind != "call"]
    if raised and (failed_at := seen.answers.get("failed at")):
        last = min(raised, key=lambda call: abs(call.completed - failed_at))
    elif own:
        last = own[-1]
    else:
        return []
    end = last.completed or last.invoked
    pattern = seen.answers.get("cited", "")
    earlier = [
        replace(call, completed=min(call.completed or end, end))
        for call in calls
        if call is not last and call.invoked <= end and _matters(call, pattern)
    ]
    events = [event for kind in _CAUSES for event in seen.of(kind) if event.at <= end]
    return [*events, *earlier, last]


def _matters(call: Any, pattern: str) -> bool:
    """Return whether a call can explain a later failure. A read or a refusal changes nothing."""
    is_harmless = call.client == "the check" and (call.value == "False" or "(" not in call.argument)
    return call.kind == "timer" or (bool(re.search(pattern, call.argument)) and not is_harmless)


def stage(
    *,
    stories: tuple[Story, ...],
    explore: Explore,
    remark: Callable[[Observation], str] = lambda _seen: "",
    **options: Any,
) -> Exercise:
    """Return an exercise that plays each story on a simulated cluster of its own, and then explores faults.

    `remark` returns a sentence that follows what was observed, or nothing.
    """

    def mismatches(seen: Observation) -> Iterator[Mismatch]:
        found = seen.answers["mismatch"]
        observed = ". ".join(filter(None, [found.observed, remark(seen)]))
        yield replace(found, observed=observed, evidence=evidence(seen))

    return Exercise(
        script=_play,
        schedules={seed: (story,) for seed, story in enumerate(stories)},
        explore=(explore,),
        needs_cluster=True,
        passed=lambda seen: None if "broken" in seen.answers else [],
        mismatches=mismatches,
        **options,
    )


def misnamed(seen: Observation) -> list[Any] | None:
    return [] if seen.crash and seen.crash.type == NothingOpened.__name__ else None


def refuses_to_reopen(function: str, hint: str, example: Mapping[str, str]) -> Mistake:
    """Return the mistake of a function that raises when the next run of the learner's program calls it."""
    return Mistake(
        "exists",
        lambda seen: [] if seen.crash and seen.crash.type == "SandboxExists" else None,
        f"A second `{function}` raised `SandboxExists`.",
        hint,
        example,
    )


def blocks(seen: Observation) -> list[Any] | None:
    """Find a plain method that waits for another actor, which a simulated sandbox cannot do."""
    errors = f"{seen.crash} {seen.answers.get('mismatch')}"
    return evidence(seen) if "Unsupported" in errors else None


def broke(*rules: Rule) -> Callable[[Observation], list[Any] | None]:
    """Return a finder for a run that has broken one of these rules."""

    def found(seen: Observation) -> list[Any] | None:
        return evidence(seen) if seen.answers.get("broken") in rules else None

    return found
