"""Captioned runs of the worked solutions. Each asserts its captions, and the answer to the question that follows it."""

from collections.abc import Callable, Sequence
from typing import Any

from log_stories import A, B, C, D, Director, E

from superlearner.testing import Network, NetworkRun

MESSAGE = "message"


class Narrator(Director):
    """Plays single messages, and reads what the captions claim."""

    def order(self, leader: str, *customers: str) -> None:
        for customer in customers:
            self.run.request(leader, ("command", customer))

    def talk(self, *group: str, until: Callable[[], bool] = lambda: False) -> None:
        """Deliver the messages within a group and lose the others, until none is left or a condition holds."""
        while self.run.in_flight and not until():
            message = self.run.oldest()
            if message.source in group and message.target in group:
                self.run.deliver(message)
            else:
                self.run.drop(message)

    def win(self, candidate: str, *peers: str) -> None:
        """Hold an election. The winner's first messages are still in flight."""
        self.run.timeout(candidate)
        self.talk(candidate, *peers, until=lambda: self.leads(candidate))
        assert self.leads(candidate)

    def orders(self, name: str) -> list[Any]:
        return [command for _, command in self.status(name).log]

    def commits(self) -> list[int]:
        return [self.status(name).commit for name in (A, B, C)]

    def progress(self, leader: str, follower: str) -> tuple[int, int]:
        """Return a follower's match index and next index."""
        node = self.run.states[leader]
        return node.match_index[follower], node.next_index[follower]

    def sent(self) -> tuple[Any, ...]:
        """Return the kind and the details of the newest message."""
        kind, _, _, *details = self.run.newest().value
        return kind, *details


def _with_logs(run: NetworkRun, terms: dict[str, Sequence[int]], nodes: int = 3) -> NetworkRun:
    """Return another run of the same class, whose nodes start with entries of these terms."""
    latest = max(max(log) for log in terms.values())

    class Prepared(run.network.classes[A]):
        def load(self, node: Any) -> None:
            node.term = latest
            node.log = [(term, "order") for term in terms.get(node.me, ())]

    return Network(Prepared, nodes, disk=True).run()


def _refusals(run: NetworkRun) -> list[int]:
    """Elect alpha and let it repair gamma's log; return the indexes that gamma's refusals name."""
    run.timeout(A)
    indexes = []
    for message in run.deliver_all():
        kind, _, sender, *details = message.value
        if (kind, sender) == ("refused", C) and details[0] not in indexes:
            indexes += details
    return indexes


def first_order(run: NetworkRun) -> None:
    """An election and one order, while nothing fails."""
    play = Narrator(run)
    run.timeout(A)
    run.say("Alpha's election timer fires first. It becomes a **candidate** in term 1, and asks for votes.")
    run.deliver(run.newest(A, B))
    run.deliver(run.newest(A, C))
    assert run.states[B].voted_for == run.states[C].voted_for == A
    run.say("Beta and gamma enter term 1. Neither has voted in it yet, so both vote for alpha.")
    run.deliver(run.newest(B, A))
    assert play.leads(A)
    run.say("Beta's vote and its own make two of three, so alpha is the **leader**. It sends heartbeats.")
    play.talk(A, B, C)
    assert play.status(B).leader == play.status(C).leader == A
    run.say("Beta and gamma are now its **followers**. So far, this is lesson 15.")
    play.order(A, "Ann")
    assert play.status(A).log == [(1, "Ann")]
    run.say(
        "Ann orders a seat. Alpha stores her order, with its term, as **entry 1**, and sends it on.", (A, 1)
    )
    run.deliver(run.newest(A, B))
    run.deliver(run.newest(A, C))
    assert play.orders(B) == play.orders(C) == ["Ann"]
    run.say("Each follower stores the entry at the same index, and replies.", (B, 1), (C, 1))
    play.talk(A, B, C)
    assert play.progress(A, B) == play.progress(A, C) == (1, 2)
    run.say("Alpha notes that both logs **match** its own up to entry 1, and that entry 2 is **next**.")


def repair(run: NetworkRun) -> None:
    """A new leader replaces a conflicting entry, and a late message does no harm."""
    play = Narrator(run)
    play.elect(C, A, B)
    play.order(C, "Ann")
    play.replicate(C, A, B)
    play.order(C, "Bob")
    play.elect(B, A)
    play.order(B, "Cy", "Dee")
    play.replicate(B, A)
    run.heal()
    run.timeout(A)
    run.deliver(run.newest(A, B))
    run.deliver(run.newest(A, C))
    assert play.orders(A) == play.orders(B) == ["Ann", "Cy", "Dee"]
    assert play.status(C).log == [(1, "Ann"), (1, "Bob")]
    run.say(
        "Gamma missed all of term 2: it has Bob where the others have Cy, and nothing at index 3.",
        (C, 2),
        (C, 3),
    )
    run.deliver(run.newest(B, A))
    assert play.status(A).term == 3
    assert play.progress(A, B) == play.progress(A, C) == (0, 4)
    run.say(
        "Alpha wins term 3 and sends heartbeats. It guesses that everyone has its log (**next index** 4), but knows "
        "nothing yet (**match index** 0)."
    )
    play.order(A, "Eve")
    assert play.sent()[:4] == ("append", 3, 2, [(3, "Eve")])
    run.say(
        "Eve orders a seat. Alpha appends entry 4 and sends it, naming the **previous** entry: index 3, term 2.",
        (A, 3),
        (MESSAGE, 3),
    )
    run.deliver(run.newest(A, B))
    assert play.sent() == ("accepted", 4)
    run.say(
        "Beta has an entry of term 2 at index 3, so it stores Eve's order, and replies that it matches up to 4.",
        (B, 3),
        (MESSAGE, 3),
    )
    run.deliver(run.newest(B, A))
    assert play.progress(A, B) == (4, 5)
    run.say("Now alpha knows, instead of guessing: beta's match index becomes 4, and its next index 5.")
    run.deliver(run.newest(A, C))
    assert play.sent() == ("refused", 3)
    run.say(
        "Gamma has **no entry** at index 3. Eve's order would leave a gap, so it refuses.",
        (C, 3),
        (MESSAGE, 3),
    )
    run.deliver(run.newest(C, A))
    assert play.progress(A, C) == (0, 3)
    run.say(
        "Alpha moves gamma's next index back to 3, and tries again with one more entry.", (A, 2), (MESSAGE, 2)
    )
    run.deliver(run.newest(A, C))
    assert play.sent() == ("refused", 2)
    run.say(
        "Gamma has an entry at index 2, but of **term 1, not term 2**, so it refuses again.",
        (C, 2),
        (MESSAGE, 2),
    )
    run.deliver(run.newest(C, A))
    assert play.progress(A, C) == (0, 2)
    run.say("Alpha steps back once more, and sends everything after entry 1.", (A, 1), (MESSAGE, 1))
    run.deliver(run.newest(A, C))
    assert play.orders(C) == ["Ann", "Cy", "Dee", "Eve"]
    run.say(
        "Entry 1 matches. Gamma deletes Bob's order, which **conflicts** with Cy's, and stores all three.",
        (C, 1),
        (MESSAGE, 1),
    )
    run.deliver(run.newest(C, A))
    assert play.progress(A, C) == (4, 5)
    run.say("Gamma's match index jumps to 4. After three round trips, the logs are identical.")
    run.deliver(run.newest(A, C))
    assert play.sent() == ("accepted", 3)
    assert play.status(C).log == play.status(A).log
    run.say(
        "The heartbeat from step 2 arrives **late**, and ends at index 3. Nothing conflicts, so gamma keeps entry 4.",
        (C, 4),
    )
    run.deliver(run.newest(C, A))
    assert play.progress(A, C) == (4, 5)
    run.say("The reply says 3, but alpha already knows of 4, so it ignores the old news.")

    question = _with_logs(run, {A: [1, 1, 2, 3, 3], C: [1] * 6})
    assert _refusals(question) == [5, 4, 3]
    assert [term for term, _ in question.states[C].log] == [1, 1, 2, 3, 3]


def commit(run: NetworkRun) -> None:
    """An entry commits on two nodes, and survives its leader."""
    play = Narrator(run)
    play.elect(A, B, C)
    play.order(A, "Ann")
    play.replicate(A, B, C)
    run.heal()
    play.order(A, "Bob")
    assert play.commits() == [1, 1, 1]
    run.say(
        "Ann's order is committed. Bob's is only on alpha, and would be lost with it, so it is dashed.",
        (A, 2),
    )
    run.deliver(run.newest(A, B))
    assert play.orders(B) == ["Ann", "Bob"]
    assert play.commits() == [1, 1, 1]
    run.say(
        "Beta stores Bob's order. Two of the three nodes have it now, but alpha does not know that yet.",
        (B, 2),
    )
    run.deliver(run.newest(B, A))
    assert play.commits() == [2, 1, 1]
    run.say(
        "Beta's reply arrives. Alpha and beta are a **majority**, so alpha raises its **commit index** to 2.",
        (A, 2),
    )
    run.drop_all()
    run.timeout(A)
    run.deliver(run.newest(A, B))
    assert play.commits() == [2, 2, 1]
    run.say(
        "The next heartbeat carries the commit index, so beta commits too. Gamma's messages are lost.", (B, 2)
    )
    run.drop_all()
    run.kill(A)
    run.timeout(C)
    assert play.sent() == ("vote_request", (1, 1))
    run.say("Alpha crashes, and gamma asks for votes. As the leader, it would erase Bob's order.", (C, 2))
    run.deliver(run.newest(C, B))
    assert run.states[B].voted_for is None
    run.say(
        "But the request says that gamma's log ends at entry 1. Beta's is longer, so it **does not vote**.",
        (B, 2),
        (C, 1),
    )
    play.win(B, C)
    assert play.status(B).term == 3
    run.say(
        "Beta's timer fires. Its log is more **up to date** than gamma's, so it gets gamma's vote, and leads term 3."
    )
    play.talk(B, C)
    assert play.orders(C) == ["Ann", "Bob"]
    run.say("Beta repairs gamma's log. Bob's order has survived the leader that committed it.", (C, 2))

    for terms, wins in (([1, 1, 1, 1, 1], False), ([1, 1, 2], True), ([1, 3], True)):
        question = _with_logs(run, {A: terms, B: [1, 1, 2]})
        question.timeout(A)
        question.deliver(question.newest(A, B))
        assert (question.states[B].voted_for == A) is wins


def _old_entry_on_a_majority(play: Narrator, say: Callable[..., None]) -> None:
    play.win(A, B, C)
    play.run.drop_all()
    play.order(A, "Ann")
    play.run.drop_all()
    say("Alpha leads term 1 and appends Ann's order, but its messages are lost.", (A, 1))
    play.win(C, A, B)
    play.order(C, "Bob")
    play.run.drop_all()
    say("Gamma wins term 2 with beta's vote. It appends Bob's order, and its messages are lost too.", (C, 1))
    play.win(A, B, C)
    say("Alpha wins term 3, again with the vote of beta, whose log is still empty.")
    play.talk(A, B)
    assert play.status(A).term == 3
    assert [play.status(name).log for name in (A, B, C)] == [[(1, "Ann")], [(1, "Ann")], [(2, "Bob")]]
    assert play.progress(A, B) == (1, 2)
    assert play.commits() == [0, 0, 0]


def old_entry(run: NetworkRun) -> None:
    """Figure 8 of the Raft paper, on three nodes: an entry on a majority is erased."""
    play = Narrator(run)
    _old_entry_on_a_majority(play, run.say)
    run.say(
        "Alpha copies Ann's order to beta. A **majority** has it, and yet alpha does not commit it. Why not?",
        (A, 1),
        (B, 1),
    )
    play.win(C, A, B)
    assert play.status(C).term == 4
    assert run.states[B].voted_for == C
    run.say(
        "Gamma asks for votes. Its last entry is of **term 2** and beta's of term 1, so it wins term 4.",
        (C, 1),
        (B, 1),
    )
    play.talk(A, B, C)
    assert play.orders(A) == play.orders(B) == play.orders(C) == ["Bob"]
    run.say(
        "Gamma repairs the other logs, and Ann's order is **gone**. Luckily, nobody had confirmed it.",
        (A, 1),
        (B, 1),
    )


def own_entry(run: NetworkRun) -> None:
    """The other ending of Figure 8: an entry of the leader's term protects the old one."""
    play = Narrator(run)
    _old_entry_on_a_majority(play, lambda *_: None)
    run.say(
        "We are back at step 4: alpha leads term 3, and Ann's order of term 1 is on a majority.",
        (A, 1),
        (B, 1),
    )
    play.order(A, "Cy")
    run.deliver(run.newest(A, B))
    run.say("This time Cy orders a seat, and beta stores that entry of **term 3**.", (A, 2), (B, 2))
    run.deliver(run.newest(B, A))
    assert play.commits() == [2, 0, 0]
    run.say(
        "A majority has an entry of alpha's **own term**. Alpha commits it, and with it Ann's order.",
        (A, 1),
        (A, 2),
    )
    run.drop_all()
    run.timeout(C)
    play.talk(A, B, C)
    assert not play.leads(C)
    run.say(
        "Gamma asks for votes, but both other logs end in term 3. It cannot win: both orders are safe.",
        (C, 1),
        (B, 2),
    )

    question = _with_logs(run, {A: [1, 1, 2]}, nodes=5)
    question.timeout(A)
    Narrator(question).talk(A, B, C, until=lambda: question.states[A].leader == A)
    Narrator(question).order(A, "Ann", "Bob")
    for peer, index in ((B, 5), (C, 3), (D, 3), (E, 1)):
        question.request(A, ("accepted", 3, peer, index))
    assert question.states[A].commit == 0
    question.request(A, ("accepted", 3, C, 4))
    assert question.states[A].commit == 4


def _restart_all(play: Narrator) -> None:
    play.run.drop_all()
    play.blackout()
    assert play.commits() == [0, 0, 0]


def blackout(run: NetworkRun) -> None:
    """All nodes restart, and an empty entry recovers the commit index."""
    play = Narrator(run)
    play.elect(A, B, C)
    play.order(A, "Ann")
    play.replicate(A, B, C)
    run.heal()
    play.order(A, "Bob")
    assert run.states[A].disk.load()[-1] == [(1, None), (1, "Ann"), (1, "Bob")]
    run.say("Alpha writes Bob's order to its **disk**, and then sends it. (Step 5 explains entry 1.)", (A, 3))
    run.deliver(run.newest(A, B))
    assert run.states[B].disk.load()[-1] == play.status(A).log
    run.say(
        "Beta also writes the entry to its disk **before** it replies, because alpha will count on that copy.",
        (B, 3),
    )
    run.deliver(run.newest(B, A))
    assert play.commits() == [3, 2, 2]
    run.say("Alpha commits entry 3, and Bob has his seat.", (A, 3))
    _restart_all(play)
    assert play.orders(A) == play.orders(B) == [None, "Ann", "Bob"]
    run.say(
        "The power fails, and all nodes restart. The logs are back, but every **commit index is 0**.",
        (A, 3),
        (B, 3),
    )
    play.win(B, A)
    assert play.status(B).log[3:] == [(2, None)]
    run.say(
        "Beta wins term 2. It cannot commit without an entry of its own term, so it appends an **empty entry**.",
        (B, 4),
    )
    run.deliver(run.newest(B, A))
    run.deliver(run.newest(A, B))
    assert play.commits() == [0, 4, 0]
    run.say("The empty entry reaches a majority. Committing it commits everything before it.", (B, 3), (B, 4))
    play.talk(A, B, C)
    run.timeout(B)
    play.talk(A, B, C)
    assert play.commits() == [4, 4, 4]
    run.say(
        "One heartbeat later, every node knows that Ann and Bob have their seats. No customer had to come."
    )

    question = Narrator(run.branch())
    for leader in (A, C):
        _restart_all(question)
        question.win(leader, A, B, C)
        question.talk(A, B, C)
    assert question.status(C).commit == 6


def skip(run: NetworkRun) -> None:
    """Two refusals skip a gap and a whole term."""
    play = Narrator(run)
    play.lead(A, B, C, commands=0)
    play.elect(C, A, B)
    play.order(C, "Ann", "Bob", "Cy")
    play.elect(A, B)
    play.order(A, "Dee", "Eve", "Fay", "Gus", "Hal")
    play.replicate(A, B)
    run.heal()
    play.win(B, A, C)
    run.deliver(run.newest(B, A))
    assert [term for term, _ in play.status(B).log] == [1, 3, 3, 3, 3, 3, 3, 4]
    assert [term for term, _ in play.status(C).log] == [1, 2, 2, 2, 2]
    assert play.progress(B, C) == (0, 8)
    run.say(
        "Beta has just won term 4. Gamma shares only entry 1 with it: stepping back would take six refusals.",
        (C, 1),
        (B, 1),
    )
    run.deliver(run.newest(B, C))
    assert play.sent() == ("refused", 6)
    run.say(
        "Beta asks about entry 7. Gamma's log is **too short**, so it asks for the entries from 6 on.",
        (C, 6),
        (MESSAGE, 7),
    )
    run.deliver(run.newest(C, B))
    assert play.progress(B, C) == (0, 6)
    run.say("Beta moves the next index straight to 6, and asks about entry 5.", (B, 5), (MESSAGE, 5))
    run.deliver(run.newest(B, C))
    assert play.sent() == ("refused", 2)
    run.say(
        "Gamma's entry 5 **conflicts**. Its entries of that term begin at index 2, so it asks for those from 2 on.",
        *((C, index) for index in range(2, 6)),
    )
    run.deliver(run.newest(C, B))
    assert play.progress(B, C) == (0, 2)
    run.say("Beta skips the whole term, and asks about entry 1.", (B, 1), (MESSAGE, 1))
    run.deliver(run.newest(B, C))
    assert play.status(C).log == play.status(B).log
    run.say(
        "Entry 1 matches, and gamma's log is repaired: after two refusals instead of six.",
        (C, 1),
        (MESSAGE, 1),
    )

    question = _with_logs(run, {A: [1, 1, 4, 4, 4, 4, 4, 4], C: [1, 1, 2, 2, 3, 3]})
    assert _refusals(question) == [7, 5, 3]
