"""The networks of lesson 25. The model `Transactions` judges what was read; the rules here judge replies and aborts."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from clerk_pictures import OUTCOME, WRITES, draw_versions
from clerks import (
    ABORTED,
    CLERKS,
    COMMITTED,
    STORE,
    Clerk,
    any_transaction,
    has_committed,
    overlap,
    used,
    written,
)

from superlearner.teaching.content.clerk_lanes import TransactionNetwork
from superlearner.teaching.protocols import LATENCY, names, text_of
from superlearner.testing import Contradiction, Network, Transactions

#: Failures show the learner's lines, not these.
__tracebackhide__ = True

SNAPSHOT_ISOLATION = Transactions("snapshot isolation", fresh_reads=True)
SERIALIZABLE = Transactions("serializable", fresh_reads=True)
#: What the store may reply to each kind of call, besides "aborted". A read has no fixed reply.
_REPLIES = {"begin": "ok", "write": "ok", "commit": "committed"}


class ClerkNetwork(TransactionNetwork):
    """A network whose transactions are drawn on lanes."""

    store, committed, aborted = STORE, COMMITTED, ABORTED


def valid_replies(run: Any) -> None:
    """Require that the store replies to every call without waiting, and to a read with a tuple of names."""
    request = run.received
    if request is None or request.target != STORE or STORE not in run.states:
        return
    replies = [message.value for message in run.sent if message.related is request]
    assert replies, f"store must reply to {request.value} without waiting, but did not."
    reply = replies[0]
    verb, *_ = request.value
    if verb == "read":
        wanted = "a tuple of names, such as ('Ada', 'Ben') or ()"
        is_valid = isinstance(reply, tuple | list) and all(isinstance(name, str) for name in reply)
    else:
        wanted = f"{_REPLIES[verb]!r} or {ABORTED!r}"
        is_valid = reply == _REPLIES[verb]
    assert is_valid or reply == ABORTED, (
        f"store replied {text_of(reply)} to {request.value}, and not {wanted}."
    )


def no_dirty_reads(run: Any) -> None:
    """Require that no committed transaction has seen a write whose clerk has not even asked to commit it.

    The model would take such a read as proof of a commit whose reply was lost, since it sees no messages.
    """
    sessions = run.memo.setdefault("writes of each clerk", {})
    unasked = run.memo.setdefault("writer of each item", {})
    match run.received.value if run.received and run.received.target == STORE else None:
        case ("begin", clerk):
            sessions[clerk] = []
        case ("write", clerk, key, (*_, name)):
            sessions.setdefault(clerk, []).append((key, name))
            unasked[key, name] = clerk
        case ("commit", clerk):
            for item in sessions.pop(clerk, ()):
                unasked.pop(item, None)

    reader = run.returned
    if reader is None or not has_committed(reader):
        return
    keys = [key for verb, key, *_ in reader.argument if verb == "read"]
    seen = {(key, name) for key, guests in zip(keys, reader.value, strict=True) for name in guests}
    for (key, name), writer in unasked.items():
        if (key, name) in seen:
            raise Contradiction(
                f"{reader.client} read {name!r} on the list for {key}, but {writer} never asked to commit that.",
                look=[(writer, WRITES)],
            )


def aborts_have_a_reason(run: Any) -> None:
    """Require that a transaction aborts only after a restart, or if an overlapping one writes a key that it uses."""
    interrupted = run.memo.get("interrupted", frozenset())
    if run.steps and run.steps[-1].kind == "restart":
        run.memo["interrupted"] = interrupted | set(run.pending.values())
    ended = run.returned
    if ended is None or ended.value != ABORTED:
        return
    abandoned = run.memo.get("abandoned", frozenset())
    if run.received is None or run.received.value != ABORTED:
        run.memo["abandoned"] = abandoned | {ended.number}
        return
    if ended.number in interrupted:
        return

    # The store cannot tell an abandoned transaction from a slow one until its clerk begins another.
    earlier = [one for one in run.history if one.outcome == "ok" and not overlap(one, ended)]
    latest = {one.client: one.number for one in earlier}
    candidates = [one for one in run.history if one.number >= latest.get(one.client, 0)]
    keys = used(ended.argument)
    others = [one for one in candidates if overlap(one, ended) or one.number in abandoned]
    if not any(written(one.argument) & keys for one in others):
        why = "no other transaction overlapped it"
        if others:
            why = f"it used only {names(keys)}, and no overlapping transaction wrote there"
        raise Contradiction(
            f"{ended.client}'s transaction was aborted, although {why}.", look=[(ended.client, OUTCOME)]
        )


def a_sale_commits(run: Any) -> bool:
    return run.returned is not None and has_committed(run.returned) and bool(written(run.returned.argument))


def _network(store: type, model: Transactions, build: Callable[[type], Network]) -> Network:
    return ClerkNetwork(
        {STORE: store},
        disk=True,
        clients=dict.fromkeys(CLERKS, Clerk),
        workload=any_transaction,
        model=model,
        always=[valid_replies, no_dirty_reads, aborts_have_a_reason],
        sometimes=[a_sale_commits],
        faults=("lose_message", "delay_message", "restart"),
        ordered=True,
        latency=LATENCY,
        picture=draw_versions,
        made=(build, store),
    )


def snapshot_network(store: type) -> Network:
    return _network(store, SNAPSHOT_ISOLATION, snapshot_network)


def serializable_network(store: type) -> Network:
    return _network(store, SERIALIZABLE, serializable_network)


def unjudged(store: type) -> Network:
    """Return a network on which a run continues after an anomaly."""
    return replace(snapshot_network(store), model=None)
