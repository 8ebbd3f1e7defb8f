"""The things to try in the live panel."""

from typing import Any

from superlearner.teaching import Goal


def _has(run: Any, fault: str) -> bool:
    return any(fault in faults for faults in run.faults.values())


def _jazz_is_served(run: Any) -> bool:
    return any("jazz" in run.ask(name, "status") for name in run.faults)


def _jazz_is_stranded(run: Any) -> bool:
    return _has(run, "cut off") and not _jazz_is_served(run)


def _only_rock_is_sold(run: Any) -> bool:
    buys = [one for one in run.history if one.kind == "buy"]
    waiting = {one.argument[0] for one in buys if one.outcome != "ok"}
    sold = {one.argument[0] for one in buys if one.outcome == "ok" and one.invoked >= run.since}
    return _jazz_is_stranded(run) and "jazz" in waiting and "rock" in sold


def _its_sender_is_dead(run: Any) -> bool:
    return _has(run, "killed") and not _has(run, "cut off") and not _jazz_is_served(run)


GOALS = (
    Goal(
        "Strand a show",
        "**Cut off** the server that gets jazz next, which at first is beta, and press **Move jazz**. Who serves it "
        "now? Press **Buy jazz** and **Buy rock**, and then **Heal** that server.",
        "Nobody served jazz: its owner had stopped, and the transfer did not arrive. The old owner must not take the "
        "show back, because it cannot tell a lost transfer from a lost acknowledgement. So Ann waited until the heal, "
        "while rock was sold as usual.",
        reached=[_jazz_is_stranded, _only_rock_is_sold, _jazz_is_served],
    ),
    Goal(
        "Kill the only copy",
        "**Cut off** the server that gets jazz next, which after beta is gamma, and press **Move jazz**. **Kill** the "
        "old owner, and **Heal** the new one. Are the sales lost? Then **Restart** the old owner.",
        "No running process had the show, but the old owner had saved its outbox before it sent anything. After the "
        "restart it repeated the transfer, and the new owner continues with the same count.",
        reached=[_jazz_is_stranded, _its_sender_is_dead, _jazz_is_served],
    ),
)
