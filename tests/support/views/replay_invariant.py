"""The rule that every replay must keep: nothing that is drawn as frozen, dead or not yet started acts."""

import re

from superlearner.views.replay.storyboard import transcript, unfolded
from superlearner.views.stage.playback import merged

#: What was sent before may still arrive, a sandbox repeats stored replies, and a folded step spans many lives.
_NO_SINGLE_ACT = re.compile(
    r"sent earlier|^The .* reaches |folded steps|is retried auto|"
    r" receives .* about |but its sandbox|^Earlier steps repeat"
)


def assert_only_the_running_act(view):
    """Compare each step of a replay with the stage that is drawn before and after it."""
    states = _stages(view)
    processes = {name for state in states for key in state["processes"] for name in _names(state, key)}
    announced = set()
    machines = set()
    for step, before, after in zip(view["steps"], states, states[1:], strict=False):
        machines |= set(re.findall(r"Node (\S+) freezes with its sandboxes", step["text"]))
        machines = {node for node in machines if after["nodes"][node].get("frozen")}
        for mark in step["marks"]:
            lane = view["lanes"][mark["lane"]]
            if mark["kind"] == "event":
                node, _, act = mark["label"].partition(" ")
                assert node not in machines or act not in ("suspended", "fenced", "joined"), (
                    f"{step['text']}\n{transcript(view)}"
                )
                # The stage has a sandbox's processes only once all have started.
                if mark["label"] in ("init", "starts"):
                    announced.add(lane)
                elif mark["label"].startswith(("starts on", "restarts on")):
                    announced.clear()
                elif not mark["call"]:
                    announced.discard(lane)
            elif lane in processes - announced and not _NO_SINGLE_ACT.search(step["text"]):
                assert _runs(before, lane, machines) or _runs(after, lane, machines), (
                    f"{step['text']}\n{transcript(view)}"
                )


def assert_true_in_every_detail(replay):
    """Apply the rule also to what a replay folds, and to the receivers of exit notices."""
    view = unfolded(replay.view())
    assert_only_the_running_act(view)
    states = _stages(view)
    for step, before, after in zip(view["steps"], states, states[1:], strict=False):
        if re.search(" receives .* about ", step["text"]):
            receiver = view["lanes"][step["marks"][0]["to"]]
            assert _runs(before, receiver, ()) or _runs(after, receiver, ()), (
                f"{step['text']}\n{transcript(view)}"
            )


def _stages(view):
    states = [view["start"]]
    for step in view["steps"]:
        states.append(merged(states[-1], step))
    return states


def _names(state, key):
    sandbox = key.partition("/")[0]
    name = state["processes"][key]["name"]
    return {sandbox} if name == "actor" else {name, f"{sandbox}/{name}"}


def _runs(state, lane, machines):
    return any(
        lane in _names(state, key)
        and row["status"] in ("up", "starting", "stopping")
        and not state["sandboxes"][key.partition("/")[0]].get("frozen")
        and state["sandboxes"][key.partition("/")[0]]["node"] not in machines
        for key, row in state["processes"].items()
    )
