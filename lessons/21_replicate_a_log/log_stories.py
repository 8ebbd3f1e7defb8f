"""Directed runs of a replicated log. They choose who can talk and whose timer fires, so they fit any message format."""

from collections.abc import Callable
from contextlib import suppress
from itertools import count

from log_rules import ACKNOWLEDGED_ROUNDS, Status, order, record_of

from superlearner.teaching.protocols import NODES
from superlearner.testing import Message, NetworkRun

A, B, C, D, E = NODES
#: Bounds on what a story waits for: deliveries in a row, elections and heartbeats.
_DELIVERIES = 300
_ELECTIONS = 8
_HEARTBEATS = 150
#: Enough heartbeats to repair a log of a few entries.
_SHORT_REPAIR = 10
#: More commands than a message is likely to carry, if it has a limit.
_BURST = 40


class NotReached(Exception):
    """The nodes have not done what a story needs, or the run has failed."""


class Director:
    """Plays the network. Between its actions every node is cut off, and no time passes."""

    def __init__(self, run: NetworkRun) -> None:
        self.run = run
        self._seats = count(1)

    def status(self, name: str) -> Status:
        if self.run.violation is not None:
            raise NotReached
        return record_of(self.run).status[name]

    def leads(self, name: str) -> bool:
        return self.status(name).leader == name

    def connect(self, *group: str) -> None:
        """Let only these nodes talk, and lose all other messages in flight."""
        self.run.partition([group, *([name] for name in self.run.network.classes if name not in group)])

    def wake(self, name: str, *peers: str) -> None:
        """Fire a node's timers until it has sent something, and has a message in flight to each of these peers."""
        run = self.run
        sent = run.messages_sent
        run.timeout(
            name, until=lambda: run.messages_sent > sent and all(run.select(target=peer) for peer in peers)
        )

    def campaign(self, name: str, *voters: str) -> None:
        """Let a node ask these voters once. If it wins, its first messages as the leader are lost."""
        self.connect(name, *voters)
        self.wake(name, *voters)
        self.run.deliver_all(until=lambda: self.leads(name))
        self.connect()

    def elect(self, name: str, *voters: str) -> None:
        """Make a node the leader of a new term."""
        if self.leads(name):  # a candidate's request deposes it
            self.connect(name, voters[0])
            self.wake(voters[0], name)
            self.run.deliver_all(until=lambda: not self.leads(name))
            self.connect()
        for attempt in range(_ELECTIONS):
            self.campaign(name, *voters)
            if self.leads(name):
                return
            if attempt == _ELECTIONS // 2:  # with a pre-vote, voters must have missed their leader too
                for voter in voters:
                    self.wake(voter)
        raise NotReached

    def submit(self, name: str, commands: int = 1) -> None:
        for _ in range(commands):
            self.run.request(name, order(next(self._seats)))

    def replicate(self, leader: str, *followers: str) -> list[Message]:
        """Let a leader talk to these followers until they have its log, and once more; return the messages."""
        self.connect(leader, *followers)
        delivered: list[Message] = []
        for _ in range(_HEARTBEATS):
            log = self.status(leader).log
            before = len(delivered)
            done = all(self.status(name).log[: len(log)] == log for name in followers)
            self.wake(leader, *followers)
            delivered += self.run.deliver_all(limit=_DELIVERIES)
            if done:
                self.connect()
                return delivered
            if not self.leads(leader) or not before < len(delivered) < 2 * _DELIVERIES:
                break
        raise NotReached

    def store(self, leader: str, follower: str, entries: int | None = None) -> None:
        """Stop at the step in which a follower has its leader's log, or so many entries. Its reply is in flight."""
        wanted = self.status(leader).log[:entries]

        def is_stored() -> bool:
            return self.status(follower).log[: len(wanted)] == wanted

        self.connect(leader, follower)
        for _ in range(_SHORT_REPAIR):
            self.wake(leader, follower)
            self.run.deliver_all(until=is_stored)
            if is_stored():
                return
        raise NotReached

    def lead(self, name: str, *followers: str, commands: int = 1) -> list[Message]:
        """Elect a node, and replicate some commands to its voters."""
        self.elect(name, *followers)
        self.submit(name, commands)
        return self.replicate(name, *followers)

    def round_trip(self, leader: str, *followers: str, before_replies: Callable[[], object]) -> list[Message]:
        """Play one round trip from the leader, with an action while the replies are in flight; return the replies."""
        run = self.run
        self.connect(leader, *followers)
        self.wake(leader, *followers)
        for message in run.in_flight:
            run.deliver(message)
        replies = run.in_flight
        before_replies()
        for message in replies:
            run.deliver(message)
        return replies

    def overtake_replies(self, leader: str, follower: str) -> list[Message]:
        """Play one round trip, during which the leader gets a command that reaches nobody; return the replies."""
        replies = self.round_trip(leader, follower, before_replies=lambda: self.submit(leader))
        self.connect()
        return replies

    def diverge(self, *, stale: int, fresh: int) -> None:
        """Of three nodes, leave alpha with `stale` entries of its own, while beta gets `fresh` ones to gamma."""
        self.lead(A, B, C)
        self.submit(A, stale)
        self.lead(B, C, commands=fresh)

    def blackout(self) -> None:
        for name in self.run.network.classes:
            self.run.restart(name)

    # -- With time passing

    def settle(self) -> str:
        """End the faults, wait until the nodes agree, and return their leader."""
        self.run.stabilize()
        return self.status(next(iter(self.run.states), A)).leader

    def agree(self, commands: int = 1) -> str:
        """Submit commands to the leader, wait until all running nodes have them, and return the leader."""
        self.submit(self.settle(), commands)
        return self.settle()


def told(story: Callable[..., dict[str, float] | None], **options: object) -> Callable[[NetworkRun], object]:
    """Return the script of a scenario. However far the story gets, the nodes must agree afterwards."""

    def script(run: NetworkRun) -> dict[str, float] | None:
        try:
            costs = story(Director(run), **options)
        except NotReached:
            costs = None
            record_of(run).features.add("not reached")
        run.stabilize()
        return costs

    return script


# -- Stories in which time passes


def first_command(play: Director) -> None:
    """One election, and one command."""
    play.agree()


def idle(play: Director) -> None:
    """One election, and no command."""
    play.settle()
    play.run.sleep(1)


def calm(play: Director) -> dict[str, float]:
    """Three commands in turn, ten at once, and idle seconds."""
    run = play.run
    leader = play.settle()
    run.sleep(1)
    began = run.time
    sent = run.messages_sent
    writes = run.writes
    for _ in range(3):
        play.agree()
    costs = {
        "Time until all nodes have a command (s)": (run.time - began) / 3,
        "Messages per command": (run.messages_sent - sent) / 3,
    }
    if run.writes > writes:
        costs["Disk writes per command"] = (run.writes - writes) / 3
    play.submit(leader, 10)
    run.sleep(3)
    return costs


def one_at_a_time(play: Director) -> dict[str, float]:
    """Ten commands, each after the previous one has been committed."""
    play.settle()
    before = play.run.memo["bytes"]
    for _ in range(10):
        play.agree()
    costs = {"Bytes per command": round((play.run.memo["bytes"] - before) / 10)}
    play.run.sleep(1)
    return costs


def crashes(play: Director) -> dict[str, float]:
    """Of five nodes, a follower stops, and then the leader, with a command in flight."""
    run = play.run
    leader = play.agree()
    run.kill(next(name for name in run.states if name != leader))
    leader = play.agree()
    play.submit(leader)
    run.kill(leader)
    began = run.time
    play.agree()
    return {"Time from a leader's crash to the next command (s)": run.time - began}


def survivors(play: Director, *, stale: int, fresh: int, dead: str) -> None:
    """After the logs have diverged, a node stops, and the other two must carry on."""
    play.diverge(stale=stale, fresh=fresh)
    play.run.kill(dead)
    play.agree()


def three_survivors(play: Director, *, dead: tuple[str, str]) -> None:
    """Of five nodes, two have long and old logs, and three short and new ones. Then any two stop."""
    play.elect(A, B, C)
    play.submit(A, 3)
    play.replicate(A, B)
    play.lead(C, D, E)
    for name in dead:
        play.run.kill(name)
    play.agree()


def partition(play: Director, *, followers: int) -> None:
    """A leader is cut off with a minority, while commands arrive on both sides."""
    run = play.run
    leader = play.agree()
    others = [name for name in run.states if name != leader]
    run.partition([[leader, *others[:followers]]])
    for _ in range(2):
        run.sleep(0.6)
        for name in run.states:
            play.submit(name)
    run.sleep(0.2)
    play.agree()


def restarts(play: Director) -> dict[str, float]:
    """The leader restarts, then a follower, and then all nodes."""
    run = play.run
    run.restart(play.agree())
    leader = play.agree()
    run.restart(next(name for name in run.states if name != leader))
    play.agree()
    began = run.time
    play.blackout()
    play.settle()
    return {"Time to recover from a blackout (s)": run.time - began}


# -- Stories that are played message by message


def late_messages(play: Director) -> None:
    """A follower gets all its leader's messages again, after newer ones."""
    old = play.lead(A, B, C)
    play.submit(A, 2)
    play.replicate(A, B, C)
    _repeat(play, old, A, B)


def late_refusal(play: Director) -> None:
    """A leader has repaired a short log, and gets the follower's replies again, the oldest last. Heartbeats follow."""
    play.lead(A, B, C)
    play.submit(A, 2)
    play.replicate(A, C)
    play.elect(C, B)
    repair = play.replicate(C, B)
    _repeat(play, repair[::-1], B, C)
    for _ in range(ACKNOWLEDGED_ROUNDS + 1):
        play.replicate(C, B)


def _repeat(play: Director, messages: list[Message], source: str, target: str) -> None:
    play.connect(source, target)
    for message in messages:
        if (message.source, message.target) == (source, target):
            play.run.duplicate(message)
            play.run.deliver(play.run.newest())
    play.connect()


def rejoin(play: Director, *, stale: int, fresh: int, commands: int = 0) -> None:
    """A leader is cut off with `stale` entries, misses `fresh` ones, and rejoins. Its replies repeat."""
    play.diverge(stale=stale, fresh=fresh)
    play.elect(C, A)
    play.submit(C, commands)
    replies = play.replicate(C, A)
    _repeat(play, replies + 8 * replies[:2], A, C)


def busy_repair(play: Director, *, stale: int, fresh: int) -> None:
    """While a leader repairs a log, a new command overtakes each reply."""
    play.diverge(stale=stale, fresh=fresh)
    for _ in range(3):
        play.overtake_replies(B, A)


def backlog(play: Director, *, successor: bool) -> None:
    """A burst of commands misses a follower, which gets one round of them. Its leader continues, or a `successor`."""
    play.lead(A, B, C)
    play.submit(A, _BURST)
    play.replicate(A, B)
    play.overtake_replies(A, C)
    if successor:
        play.run.kill(A)
        play.elect(B, C)
    play.replicate(B if successor else A, C)


def retried_command(play: Director) -> None:
    """A customer repeats a command to the next leader, so two entries differ only in their terms."""
    play.lead(A, B, C)
    play.run.request(A, order(0))
    play.elect(B, C)
    play.run.request(B, order(0))
    play.submit(B)
    play.replicate(B, A)


def inherited_command(play: Director) -> None:
    """A customer repeats a command to the next leader, which has it already."""
    play.elect(A, B, C)
    play.run.request(A, order(0))
    play.replicate(A, B, C)
    play.elect(B, C)
    play.run.request(B, order(0))


def overwritten(play: Director, *, stale: int) -> None:
    """A node whose entries have just been replaced is needed for their majority, and restarts."""
    play.lead(A, B, C)
    play.submit(A, stale)
    play.elect(B, C)
    play.submit(B)
    play.replicate(B, A)
    play.blackout()


def overwritten_later(play: Director, *, stale: int) -> None:
    """The same, but the node votes first, so it has saved the new term before its entries are replaced."""
    play.diverge(stale=stale, fresh=1)
    play.elect(C, A)
    play.replicate(C, A)
    play.blackout()


def unfit_candidate(play: Director, *, stale: int) -> None:
    """A node that has missed a committed entry, and has `stale` older ones instead, asks for a vote."""
    play.diverge(stale=stale, fresh=1)
    with suppress(NotReached):
        play.elect(A, C)


def lagging_candidate(play: Director) -> None:
    """A node that has missed only the last committed entry of a term asks for a vote."""
    play.lead(A, B, C)
    play.submit(A)
    play.replicate(A, B)
    play.campaign(C, B)


def uninformed_voter(play: Director, *, shared: int) -> None:
    """The same after `shared` commands, but the voter has not heard that its last entry is committed."""
    play.lead(A, B, C, commands=shared)
    play.submit(A)
    play.store(A, B)
    play.run.deliver_all(B, A)
    play.campaign(C, B)


def figure_8(play: Director, *, stale: int) -> None:
    """A leader spreads its entries of an earlier term, while a third node has an entry of a term in between."""
    play.elect(A, B, C)
    play.submit(A, stale)
    _interregnum(play)
    play.replicate(A, B)


def busy_figure_8(play: Director, *, shared: int) -> None:
    """The same after `shared` commands, but the leader appends an entry of its own term before the reply arrives."""
    play.lead(A, B, C, commands=shared)
    play.submit(A)
    old_entries = len(play.status(A).log)
    _interregnum(play)
    play.store(A, B, old_entries)
    play.submit(A)
    play.run.deliver_all(B, A)


def _interregnum(play: Director) -> None:
    """Gamma leads one term, with a command that reaches nobody, and then alpha leads again."""
    play.elect(C, B)
    play.submit(C)
    play.elect(A, B)


def stale_tail(play: Director, *, shared: int, leaders: int) -> None:
    """Of five nodes, one has `shared` entries that others commit, and two more that they replace."""
    play.elect(A, B, C)
    play.submit(A, shared)
    play.replicate(A, B)
    play.submit(A, 2)
    play.lead(B, C, D, commands=3)
    if leaders > 1:
        play.elect(C, D, E)
        play.replicate(C, A)
    else:
        play.replicate(B, A)


def idle_successor(play: Director) -> None:
    """Of five nodes, one has stale entries when it meets a new leader that has nothing to send yet."""
    play.elect(A, B, C)
    play.submit(A, 3)
    play.elect(B, C, D)
    play.replicate(B, A)
    play.submit(B)
    play.replicate(B, C)


def second_reign(play: Director, *, echo: bool, commands: int = 5) -> None:
    """Of five nodes, one leads again after its log was replaced. With `echo`, its old replies arrive again."""
    play.elect(A, B, C)
    old = []
    for _ in range(commands):
        play.submit(A)
        old += play.replicate(A, B)
    play.elect(C, D, E)
    play.submit(C)
    play.replicate(C, A)
    play.elect(A, D, E)
    play.submit(A)
    play.replicate(A, D)
    if echo:
        _repeat(play, old, B, A)
        play.replicate(A, D)


def lost_entries(play: Director) -> None:
    """A reply arrives after its leader has appended more entries, which are lost. Five nodes get it twice."""
    _, *followers = play.run.network.classes
    old = play.lead(A, *followers)
    play.submit(A)
    replies = play.overtake_replies(A, B)
    _repeat(play, [*replies, *old], B, A)
    play.replicate(A, B)


def two_campaigns(play: Director) -> None:
    """Of five nodes, one gets a vote in each of two terms, and another wins the second term."""
    play.campaign(A, B)
    play.campaign(A, C)
    play.elect(B, D, E)


def late_vote(play: Director) -> None:
    """A vote reaches its candidate in the next term, which another node has won."""
    _ask_for_a_vote(play, A, B)
    votes = play.run.select(B, A)
    play.campaign(A)
    play.elect(B, C)
    _repeat(play, votes, B, A)


def _ask_for_a_vote(play: Director, candidate: str, voter: str) -> None:
    play.connect(candidate, voter)
    play.wake(candidate, voter)
    play.run.deliver_all(candidate, voter)


def forgetful_voter(play: Director, *, voter: str) -> None:
    """A voter restarts between the requests of two candidates."""
    play.elect(A, B)
    play.run.restart(voter)
    play.campaign(C, voter)


def interrupted_voter(play: Director, *, write: int) -> None:
    """The same, but its power fails during a write for the first request."""
    _ask_for_a_vote(play, A, B)
    play.run.lose_power(write)
    play.run.restart(B)
    play.run.deliver_all(B, A)
    play.campaign(C, B)


def interrupted_follower(play: Director, *, write: int | None) -> None:
    """A follower restarts just after it has stored an entry, or loses power during a `write` of that step."""
    play.lead(A, B, C)
    play.submit(A)
    play.store(A, B)
    if write:
        play.run.lose_power(write)
    play.run.deliver_all(B, A)
    play.run.restart(B)


def lonely_restarts(play: Director) -> None:
    """A leader restarts with entries that nobody else has, and again after an election that it cannot win."""
    play.lead(A, B, C)
    play.submit(A, 3)
    play.run.restart(A)
    play.campaign(A)
    play.run.restart(A)


def restarted_leader(play: Director) -> None:
    """A leader restarts while one follower's acceptance and the other's refusal are on their way."""
    play.lead(A, B, C)
    play.submit(A, 2)
    play.replicate(A, B)
    play.elect(B, C)
    play.round_trip(B, A, C, before_replies=lambda: play.run.restart(B))


def far_behind(play: Director, *, stale: int) -> dict[str, float]:
    """A node shares 40 entries with a new leader, lacks the next 50, and has `stale` others in their place."""
    play.lead(A, B, C, commands=40)
    if stale:  # as a leader it may append an empty entry, and its log would no longer end with the 40
        play.lead(B, A, C, commands=0)
        play.submit(B, stale)
    play.lead(A, C, commands=50)
    play.elect(C, B)
    play.replicate(C, B)
    what = "replace" if stale else "fill in"
    return {f"Messages to {what} 50 entries": play.run.memo["repairs"][play.status(C).term, B].messages}
