"""Explains why a history is not linearizable: the impossible operation, and the few that contradict it.

The search of the whole history names the impossible operation, and nothing here can change that choice. It also leaves
a valid order of the operations before it. Those that matter come after the last point of that order at which the result
was still possible. To shrink them, we take away their replies and not the operations themselves: that only allows more
orders, whereas removing a write would make a correct read look wrong.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from superlearner._util.value_text import cut
from superlearner.core.checking.judgements import Judgement
from superlearner.core.checking.linearizability import Model, Search
from superlearner.core.checking.operations import (
    Operation,
    describe_call,
    describe_client,
    describe_operation,
)
from superlearner.core.checking.shrinking import shrink

LINEARIZABILITY = "linearizability"
#: The most operations of the valid order that are shrunk, and the most that are shown of what remains.
_WINDOW = 40
_MAX_NEEDED = 6
#: The budget of each attempt to shrink, and how many may exhaust it. Sums without replies make attempts exponential.
_ATTEMPT_STEPS = 3_000
_MAX_UNDECIDED = 3
#: The most characters of a list of states.
_MAX_STATES = 200


def judge_order(history: Sequence[Operation], model: Model, steps: int) -> Judgement:
    """Judge whether a history, whose numbers are unique, is linearizable, and explain it if it is not."""
    search = Search(history, model, model.initial)
    holds = search.run(steps).holds
    if holds is None:
        why = (
            f"The search for an order was abandoned after {steps:,} steps. Operations that overlap or get no reply "
            "make it long."
        )
        return Judgement(None, LINEARIZABILITY, why)
    if holds:
        return Judgement(holds=True, guarantee=LINEARIZABILITY)
    return _Explanation(history, model, search).judgement()


class _Explanation:
    def __init__(self, history: Sequence[Operation], model: Model, search: Search) -> None:
        self._history = history
        self._model = model
        self._search = search
        self._culprit = search.blocked
        assert self._culprit.completed is not None, "only a reply can be impossible"
        self._end = self._culprit.completed
        #: ``_states[n]`` is the state before ``_order[n]``.
        self._order, self._states = search.longest_order()
        self._position = {one.number: position for position, one in enumerate(self._order)}

    def judgement(self) -> Judgement:
        culprit = self._culprit
        fitting = (n for n in reversed(range(len(self._states))) if self._fits(culprit, n))
        possible = next(fitting, None)

        if possible is None:
            shown = self._needed(max(0, len(self._order) - _WINDOW))
            states = cut(" or ".join(self._search.blocked_states), _MAX_STATES)
            conclusion = (
                f"No order of the operations explains that result. At that point, the state can be {states}."
            )
            shown = shown or [one for one in self._order if self._changes_state(one)][-1:]
        else:
            since = self._first_fit(culprit, possible)
            shown = [*self._needed(max(since - 1, possible - _WINDOW // 2, 0)), self._order[possible]]
            if self._model.step(self._states[possible], culprit)[1] == self._states[possible]:
                shown += self._supplier(since)
            conclusion = "No order of the operations explains all these results."

        for one in list(shown):
            if one.number in self._position and not self._changes_state(one):
                shown += self._supplier(self._first_fit(one, self._position[one.number]))

        numbers = {one.number for one in shown}
        others = sorted((one for one in self._history if one.number in numbers), key=lambda one: one.invoked)
        blame = f"{describe_operation(culprit, is_culprit=True)} is impossible."
        sentences = [blame, *_timing(culprit, others), conclusion]
        operations = tuple(sorted([*others, culprit], key=lambda one: one.invoked))
        return Judgement(
            holds=False,
            guarantee=LINEARIZABILITY,
            why=" ".join(sentences),
            operations=operations,
            culprit=culprit,
        )

    def _needed(self, start: int) -> list[Operation]:
        """Return the operations, from a position of the order on, whose replies rule out the culprit's.

        If there are many, return the latest.
        """
        begun = (one for one in self._history if one.invoked <= self._end and one is not self._culprit)
        unplaced = [one for one in begun if one.number not in self._position]
        window = [*self._order[start : start + _WINDOW], *unplaced]

        undecided = 0

        def rules_out(kept: tuple[Operation, ...]) -> bool:
            nonlocal undecided
            if undecided == _MAX_UNDECIDED:
                return False
            numbers = {one.number for one in kept}
            relaxed = [one if one.number in numbers else _without_reply(one) for one in window]
            search = Search([*relaxed, self._culprit], self._model, self._states[start])
            holds = search.run(_ATTEMPT_STEPS, self._end).holds
            undecided += holds is None
            return holds is False and search.blocked is self._culprit

        # `shrink` drops from the front, and the clearest reason is the earliest change.
        answered = [one for one in reversed(window) if one.outcome == "ok"]
        changes = tuple(one for one in answered if self._changes_state(one))
        rest = tuple(one for one in answered if not self._changes_state(one))
        if not rules_out((*changes, *rest)):
            return []
        rest = () if rules_out(changes) else shrink(rest, lambda kept: rules_out((*changes, *kept)))
        changes = () if rules_out(rest) else shrink(changes, lambda kept: rules_out((*kept, *rest)))
        return sorted([*changes, *rest], key=lambda one: one.invoked)[-_MAX_NEEDED:]

    def _fits(self, operation: Operation, position: int) -> bool:
        return self._model.step(self._states[position], operation)[0]

    def _first_fit(self, operation: Operation, position: int) -> int:
        """Return the position since which an operation's result has been possible without interruption."""
        while position and self._fits(operation, position - 1):
            position -= 1
        return position

    def _supplier(self, position: int) -> list[Operation]:
        """Return the operation that led to the state at a position; none for the initial state."""
        return self._order[:position][-1:]

    def _changes_state(self, operation: Operation) -> bool:
        position = self._position.get(operation.number)
        return position is not None and self._states[position] != self._states[position + 1]


def _without_reply(operation: Operation) -> Operation:
    """Keep the value, for a model that compares it whatever the outcome."""
    return replace(operation, outcome="unknown", completed=None) if operation.outcome == "ok" else operation


def _timing(culprit: Operation, others: Sequence[Operation]) -> Iterator[str]:
    """Say when the other operations ran, relative to the impossible one."""
    before = []
    during = []
    unanswered = []
    for one in others:
        if one.outcome != "ok" or one.completed is None:
            unanswered.append(f"{describe_client(one)}'s {describe_call(one)}")
        elif one.completed < culprit.invoked:
            before.append(describe_operation(one))
        else:
            during.append(describe_operation(one))
    if before:
        yield f"It began after {_listed(before)} had finished."
    if during:
        yield f"It overlaps {_listed(during)}."
    if unanswered:
        yield f"There was no reply to {_listed(unanswered)}."


def _listed(items: Sequence[str]) -> str:
    return " and ".join(filter(None, [", ".join(items[:-1]), items[-1]]))
