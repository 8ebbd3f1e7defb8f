"""Compares what the card of a failed protocol check shows with the states of its run.

The states are read from the run's members and messages, and never from the picture or the check's records.
"""

from collections.abc import Callable
from itertools import pairwise
from typing import Any

from superlearner.teaching.definition.check import Verdict
from superlearner.teaching.protocols import NODES, text_of
from superlearner.testing import NetworkRun
from superlearner.testing.repr_text import fields_of
from superlearner.views.debugger.evidence import evidence_of
from superlearner.views.debugger.payloads import GridView, LanesView, StoryStepView
from superlearner.views.debugger.steps import Steps

#: Returns the text that some columns of a member's row must have.
Reader = Callable[[NetworkRun, str], dict[Any, str]]


def _voter(run: NetworkRun, name: str) -> dict[Any, str]:
    term, leader = run.ask(name, "status")
    return {"term": str(term), "leader": leader or "none"}


def _detector(run: NetworkRun, name: str) -> dict[Any, str]:
    suspects = run.ask(name, "suspects")
    return {peer: "suspects" if peer in suspects else "trusts" for peer in NODES if peer != name}


def _board(run: NetworkRun, name: str) -> dict[Any, str]:
    posts = enumerate(run.ask(name, "shown"), 1)
    return {place: post.rpartition(": ")[2] for place, post in posts if isinstance(post, str)}


def _counter(run: NetworkRun, name: str) -> dict[Any, str]:
    return {"value()": text_of(run.ask(name, "value"))}


def _log(run: NetworkRun, name: str) -> dict[Any, str]:
    _, _, log, _ = run.ask(name, "status")
    return {index: str(command) for index, (_, command) in enumerate(log, 1)}


def _shards(run: NetworkRun, name: str) -> dict[Any, str]:
    return {show: f"{sold} sold" for show, sold in run.ask(name, "status").items()}


def _totals(run: NetworkRun, name: str) -> dict[Any, str]:
    values = run.states["store"] if name == "store" else {}
    shows = (show for show in ("opera", "jazz", "circus") if isinstance(values.get(show), dict))
    return {show: text_of(values[show].get("total")) for show in shows}


#: By the name of a network's picture.
_READERS: dict[str, Reader] = {
    "terms_and_votes": _voter,
    "suspicion": _detector,
    "boards": _board,
    "visitor_counts": _counter,
    "logs": _log,
    "shards": _shards,
    "draw_totals": _totals,
}


def assert_shows_what_happened(verdict: Verdict) -> None:
    """Require that each value on the card of a failed run is one that the run had at that step."""
    [shown] = verdict.traces
    run = shown.run
    steps = Steps(run.trace)
    evidence = evidence_of(steps)
    for step in evidence["story"]:
        _check_assignments(run, steps, step)
        if step["row"] is not None:
            _check_row(run, step["step"], evidence["picture"], step["row"])
    if evidence["lanes"] is not None:
        _check_lanes(run, evidence["lanes"])


def _check_assignments(run: NetworkRun, steps: Steps, step: StoryStepView) -> None:
    """Require that a sentence names none of a step's changes or all, and only the variables of the learner's object."""
    sentence = [text for _, text in step["sentence"]]
    if not {"sets ", "changes "} & set(sentence):
        return
    index = step["step"]
    member = run.trace.frames[index].member
    recorded = [frame.variables.get(member) for frame in run.trace.frames[: index + 1]]
    *_, before, after = {}, *(variables for variables in recorded if variables is not None)

    for position in (position for position, text in enumerate(sentence) if text == "sets "):
        name, _, value = sentence[position + 1 : position + 4]
        assert value == steps.plain(after[name]), sentence
    changed = {name for name, text in after.items() if text != before.get(name) and "Disk(" not in text}
    assert changed <= set(sentence), sentence

    if hasattr(run.network.classes.get(member), "design"):  # the lesson's server runs the learner's object
        own = fields_of(run.branch(index).states[member]) or ["state"]
        assert set(after) <= set(own), sentence


def _check_row(run: NetworkRun, index: int, picture: GridView, number: int) -> None:
    draw = run.network.picture
    reader = _READERS.get(getattr(draw, "func", draw).__name__)
    row = picture["rows"][number]
    if reader is None or row["label"] not in run.trace.members:
        return
    then = run.branch(index)
    if row["label"] not in then.states or not any("cell" in box for box in row["boxes"]):
        return
    actual = {str(column): text for column, text in reader(then, row["label"]).items()}
    for column, box in zip(picture["columns"], row["boxes"], strict=True):
        if column["label"] in actual:
            assert box["cell"][0] == actual[column["label"]], (index, row["label"], column["label"], box)


def _check_lanes(run: NetworkRun, lanes: LanesView) -> None:
    """Require that a read shows the store's reply, and that a strip has the newest version that the store holds."""
    frames = run.trace.frames
    for step in lanes["steps"]:
        if step["kind"] == "read" and step["step"] is not None:
            frame = frames[step["step"]]
            replies = "".join(one.text for one in frame.sent if one.related == frame.message)
            names = [name for name in step["lines"][1].split(", ") if name not in ("…", "empty", "no reply")]
            is_cut = "..." in replies or "…" in replies  # a trace has only the start of a long list
            assert is_cut or all(name.rstrip("…") in replies for name in names), (step, replies)
            assert step["lines"][1] != "empty" or replies in ("()", "[]", "'empty'"), (step, replies)

    for strip in lanes["strips"]:
        ends = [*(column for column, _ in strip["versions"]), len(lanes["steps"])]
        for (first, beyond), (_, items) in zip(pairwise(ends), strip["versions"], strict=True):
            for column in {first, beyond - 1}:
                db = run.branch(lanes["steps"][column]["step"]).states["store"]
                _, guests = max(
                    reversed(db.get("versions", {}).get(strip["key"], [(0, ())])), key=lambda one: one[0]
                )
                held = ", ".join(guests) if isinstance(guests, tuple | list) else str(guests)
                assert held.endswith(items[3:]) if items.startswith("…, ") else held == items, (strip, held)
