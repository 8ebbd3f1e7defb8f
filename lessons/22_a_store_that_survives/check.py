"""The questions of lesson 22. The network's properties decide each verdict; the mistakes here only choose the hint."""

from dataclasses import replace
from functools import partial

import store_rules as rules
import store_walkthroughs as scripts
from own_raft import fitted
from store_goals import GOALS
from store_suites import (
    BEHIND,
    CALM,
    DEPOSED,
    DEPOSED_CAS,
    INHERITED,
    MUCH_LATER,
    OLD_REFUSAL,
    OLD_REQUEST,
    TOGETHER,
    suite,
)

from superlearner.teaching import (
    ChartQuestion,
    Finale,
    Mistake,
    Prediction,
    Recall,
    Walkthrough,
    broke,
    exercise,
)


def reused(exercise, *ids):
    """Return some mistakes of an earlier stage for a later one, whose check has the same requirements."""
    mistakes = {mistake.id: mistake for mistake in exercise.mistakes}
    return tuple(mistakes[id] for id in ids)


def inconsistent(during=""):
    return broke("like_a_single_copy", during=during)


def inconsistent_without_faults(seen):
    if inconsistent(TOGETHER)(seen) is not None:
        return ()
    return inconsistent(CALM)(seen)


# -- The questions

COMMITTED = Recall(
    id="committed",
    question="Lesson 21: a leader has appended an entry to its own log. What can still happen to that entry?",
    choices={
        "stays": "Nothing: it will commit sooner or later.",
        "lost": "A later leader may overwrite it.",
        "moved": "It may commit at another index.",
    },
    right="lost",
    why="Until it commits, a member that lacks it can win an election.",
)
STALE = Recall(
    id="stale",
    question="Lesson 15: can two members both believe that they lead, at the same moment?",
    choices={
        "no": "No: Raft rules that out.",
        "terms": "Yes, in different terms.",
        "same": "Yes, even in one term.",
    },
    right="terms",
    why="A leader that is cut off does not hear that the others have elected a new one.",
)


def retried(seen):
    result = seen.runs[-1].history[0]
    if result.outcome != "ok":
        return "silence", ()
    return {True: "bought", False: "taken"}[result.value], ()


RETRY = Prediction(
    id="retry",
    question="Ann's kiosk repeats her request. What is she told now?",
    choices={
        "bought": "True: the seat is hers.",
        "taken": "False: the seat is taken.",
        "silence": "Nothing: the log ignores the repeated request.",
    },
    happened=retried,
    why="It is taken by Ann herself.",
    repaired=("bought",),
)

BAD_REPLY = Mistake(
    "bad-reply",
    broke("valid_reply"),
    "A kiosk got a reply that it does not understand.",
    'Wrap each result as `("ok", result)`. A redirect names a member, or `None`.',
    {'("ok", result)': "result"},
)

STORE = exercise(
    suite(1),
    id="store",
    title="A replicated state machine",
    defines="Store",
    praise="The three members behaved like a single copy.",
    mistakes=(
        BAD_REPLY,
        Mistake(
            "silent",
            broke("answered_in_time"),
            "A kiosk did not get its result in time.",
            "Keep the sender until the request is applied, and then call `reply`. Several kiosks may be waiting.",
            {"node.waiting[request] = sender": "node.waiting = {request: sender}"},
        ),
        Mistake(
            "wrong-result",
            inconsistent_without_faults,
            "A result was wrong, although nothing had failed.",
            "Compare `execute` with the table of operations. Does each request run once, in `apply`, and does its "
            "result go to its own sender?",
            {"return matches": "return True"},
        ),
        Mistake(
            "false-redirect",
            inconsistent(INHERITED),
            "A result was wrong, in the test in which a new leader inherits a proposal.",
            "A deposed leader's proposal can still commit, so it must not redirect a kiosk that is waiting for one. "
            "And does every member apply each entry, not only the leader?",
            {
                "    def execute(": """\
    def enter_term(self, node, term):
        super().enter_term(node, term)
        for sender in node.waiting.values():
            reply(sender, ("redirect", None))
        node.waiting = {}

    def execute("""
            },
        ),
        Mistake(
            "local-read",
            inconsistent(DEPOSED),
            "A result was wrong, in the test in which a deposed leader gets a read.",
            "A member that believes it leads may have been replaced. In this stage, send reads through the log too.",
            {
                "        node.waiting[request] = sender\n": """\
        if request[2][0] == "read":
            return reply(sender, ("ok", self.execute(node, request)))
        node.waiting[request] = sender
"""
            },
        ),
        Mistake(
            "local-refusal",
            inconsistent(DEPOSED_CAS),
            "A result was wrong, in the test in which a deposed leader gets a cas.",
            "Even a cas that fails tells the kiosk something about the value, and a deposed leader's value may be "
            "out of date. Propose every cas, and compare in `apply`.",
            {
                "        node.waiting[request] = sender\n": """\
        if request[2][0] == "cas" and node.data.get(request[2][1]) != request[2][2]:
            return reply(sender, ("ok", False))
        node.waiting[request] = sender
"""
            },
        ),
        Mistake(
            "not-committed",
            inconsistent(),
            "A kiosk got a result that a single copy would not give.",
            "Reply only when that very request is applied: not when it is proposed, not when its kiosk's previous "
            "request commits, and not when another leader's entry commits at its index. Every member must apply "
            "every entry, and reply only from committed entries.",
            {
                "        node.waiting[request] = sender\n": """\
        node.waiting[self.last_index(node) + 1] = sender
""",
                "if request in node.waiting:": "if index in node.waiting:",
                "node.waiting.pop(request)": "node.waiting.pop(index)",
            },
        ),
    ),
    hints=(
        (
            "`handle_call` redirects unless `node.leader == node.me`. Otherwise it calls `serve`, and returns "
            "`NoReply(node)`."
        ),
        "`serve` remembers the sender under the request, and proposes the whole request as the command.",
        (
            "`apply` skips `None`, executes any other request on every member, and replies if that request is "
            "in `node.waiting`."
        ),
    ),
)

RETRIES = exercise(
    suite(2),
    id="retries",
    title="Each request once",
    defines="RetryStore",
    praise="Every request took effect once, and every retry got its first result.",
    mistakes=(
        Mistake(
            "old-request",
            inconsistent(OLD_REQUEST),
            "A result was wrong, in the test in which an old request arrives again.",
            "A kiosk's numbers only rise. What does a number below the last one tell you? It must not "
            "change the session.",
            {"if number > last:": "if number != last:"},
        ),
        Mistake(
            "expired",
            inconsistent(MUCH_LATER),
            "A result was wrong, in the test in which a request arrives again much later.",
            "A copy can arrive after any time, and any number of other requests. Does each kiosk keep its session?",
            {
                "        return result\n": """\
        if number > 30:
            node.sessions = {kiosk: (number, result)}
        return result
"""
            },
        ),
        Mistake(
            "failure-forgotten",
            inconsistent(OLD_REFUSAL),
            "A result was wrong, in the test in which a failed cas arrives again.",
            "A request that changes nothing now may succeed later. Does the session record every request?",
            {
                "node.sessions[kiosk] = number, result": "node.sessions[kiosk] = number - (result is False), result"
            },
        ),
        Mistake(
            "mixed-up",
            inconsistent_without_faults,
            "A result was wrong, although nothing had failed.",
            "Each kiosk counts for itself, and may ask for the same operation twice. What identifies a request?",
            {"kiosk, number, _ = request": "kiosk, number = None, request[1]"},
        ),
        Mistake(
            "silent",
            broke("operations_return", "answered_in_time"),
            "A kiosk did not get its result in time.",
            "A retry must not take effect again, but it still needs a reply: the result of the first time.",
            {
                "    def execute(self, node, request):\n        kiosk,": """\
    def serve(self, node, request, sender):
        if request[1] > node.sessions.get(request[0], (0,))[0]:
            super().serve(node, request, sender)

    def execute(self, node, request):
        kiosk,"""
            },
        ),
        Mistake(
            "twice",
            inconsistent("retry"),
            "A result was wrong after a request had arrived more than once.",
            "Both copies of a request can be in the log before either commits, and the retry may reach another leader. "
            "Every member must skip the second when it *applies* it, and return the result that it saved "
            "from the first.",
            {"if number > last:": "if number >= last:"},
        ),
        *reused(STORE, "bad-reply", "local-read", "local-refusal", "not-committed"),
    ),
    hints=(
        (
            "`execute` runs on every member, in the same order. Whatever it keeps is therefore replicated, "
            "and is rebuilt after a restart."
        ),
        "A kiosk has one request at a time, so it is enough to remember its last one.",
        "Keep `(number, result)` for each kiosk. Execute only a higher number; otherwise return the saved result.",
    ),
)

READS = exercise(
    suite(3),
    id="reads",
    title="Reads without the log",
    defines="ReadStore",
    praise="No read was stale, and none went through the log.",
    mistakes=(
        Mistake(
            "logged",
            broke("reads_write_nothing"),
            "After a read, the log had more entries than the writes and elections explain.",
            "Do not propose a read. Ask the peers with a message of your own, and reply from `node.data`.",
            {'if kind != "read":': "if kind:"},
        ),
        Mistake(
            "behind",
            inconsistent(BEHIND),
            "A result was wrong, in the test in which a new leader gets a read at once.",
            "Is the entry at `node.commit` from the leader's own term? Until it is, its data may be old.",
            {"self.term_at(node, node.commit) != node.term": "False"},
        ),
        *reused(RETRIES, "old-request", "failure-forgotten", "local-refusal", "twice"),
        Mistake(
            "deposed",
            inconsistent("read after an election"),
            "A read returned a wrong value after a new election had begun.",
            "Count only confirmations that were sent after this read arrived, in this term. Neither an earlier "
            "round nor a lease on the leader's own clock proves that it still leads.",
            {
                'self.send(node, "still_leader", node.peers, request)': "self.on_confirmed(node, None, request)"
            },
        ),
        Mistake(
            "silent",
            broke("operations_return", "answered_in_time"),
            "A kiosk did not get its result in time.",
            "Several reads can be in progress, and a member can be down. Does each read get its reply once two of the "
            "three members have confirmed?",
            {"node.reads[request] = sender, {node.me}": "node.reads = {request: (sender, {node.me})}"},
        ),
        *reused(STORE, "bad-reply", "wrong-result", "not-committed"),
    ),
    hints=(
        "Send each peer a message with the read's id, and let it send the id back. `send` adds and checks the term.",
        "The leader knows what is committed once `self.term_at(node, node.commit) == node.term`.",
        "Keep each read's sender and the set of members that have confirmed it. Forget all reads in `enter_term`.",
    ),
)


def finale_network(store):
    return replace(rules.network(store, interval=20), model=rules.Keys())


def leader(live):
    statuses = {name: rules.Status(*live.call(name, "status")) for name in rules.MEMBERS}
    return max(statuses, key=lambda name: (statuses[name].leader == name, statuses[name].term))


def members_agree(live):
    statuses = [rules.Status(*live.call(name, "status")) for name in rules.MEMBERS]
    commits = [status.commit for status in statuses]
    assert len(set(commits)) == 1, f"The members' commit indexes still differ: {commits}."
    kept = max(len(status.log) for status in statuses)
    return f"All members have applied {commits[0]} entries, and keep at most {kept} of them."


BUTTONS = {
    "Sell as ann": ("ann", lambda *_: ("add", "sold", 1)),
    "Read as bob": ("bob", lambda *_: ("read", "sold")),
}

SNAPSHOTS = exercise(
    suite(4),
    id="snapshots",
    title="Snapshots",
    defines="CompactStore",
    likely=(
        "a follower catches up, and then gets a retry as the leader",
        "a deposed leader gets a snapshot",
        "a voter restarts between two candidates",
        "a follower is ahead of the leader's snapshot",
        "there are many requests",
    ),
    praise="The log stayed short, and nothing was lost in a restart or while a member caught up.",
    finale=Finale(finale_network, members_agree, victim=leader, buttons=BUTTONS, goals=GOALS),
    mistakes=(
        Mistake(
            "grows",
            broke("stays_small"),
            "A member's log or disk grew beyond its limit.",
            "Does every member, not only the leader, discard the entries that its snapshot covers? Does the snapshot "
            "hold one session per kiosk, and not every request?",
            {">= self.INTERVAL:": ">= self.INTERVAL and node.leader == node.me:"},
        ),
        Mistake(
            "old-snapshot",
            broke("never_goes_back", during="commit index"),
            "A member went back to an older state.",
            "A snapshot can arrive after the follower has passed it. Compare its index with `node.commit`.",
            {
                "snapshot.index > node.commit": "snapshot.index != node.commit",
                "if fits else []": "if fits and snapshot.index >= node.commit else []",
            },
        ),
        Mistake(
            "discarded",
            lambda seen: () if "has been discarded" in str(seen.answers["Your code raised"]) else None,
            "Your code asked for an entry that a snapshot has replaced.",
            "Send the snapshot to a peer whose next entry it covers. Keep `node.commit` at least at the "
            "snapshot's index, "
            "and ignore a snapshot that is older than that.",
            {"if snapshot.index > node.commit:": "if True:"},
        ),
        Mistake(
            "not-saved",
            broke("never_goes_back", "entries_keep_their_index", during="its restart"),
            "A restart lost committed entries.",
            "The power can fail between two writes. Save the snapshot and the shortened log in one.",
            {"node.disk.save(promise)": "node.disk.save((*promise[:2], Snapshot(state=({}, {})), node.log))"},
        ),
        Mistake(
            "renumbered",
            broke("entries_keep_their_index"),
            "A member's log no longer fits its snapshot.",
            "`node.log[0]` must be the entry after the snapshot's last. `entries_after` counts from `node.snapshot`, "
            "so shorten the log first, by exactly the covered entries, and then set the new snapshot.",
            {"node.log = self.entries_after(": "node.snapshot = snapshot; node.log = self.entries_after("},
        ),
        Mistake(
            "shared-state",
            broke("snapshot_never_changes"),
            "A snapshot changed after it was taken.",
            "Does it share a dict or a list with the running store? Copy the data and the sessions, with anything "
            "mutable inside them, both when you take a snapshot and when you restore from one.",
            {"dict(node.data), dict(node.sessions)": "node.data, dict(node.sessions)"},
        ),
        Mistake(
            "vote",
            broke("still_raft", during="two leaders"),
            "Two members won the same term.",
            "`save` and `load` must still keep the term and the vote.",
            {"promise = node.term, node.voted_for,": "promise = node.term, None,"},
        ),
        Mistake(
            "conflict",
            broke("still_raft"),
            "A member kept entries that conflict with its snapshot.",
            "Unless the follower `has` the snapshot's last entry, its log comes from another leader. "
            "Discard all of it.",
            {" if fits else []": ""},
        ),
        Mistake(
            "drops-entries",
            broke("never_goes_back"),
            "A member discarded entries that its snapshot does not cover.",
            "If the follower has the snapshot's last entry, the entries after it are still valid, and the leader may "
            "count on them. Keep those.",
            {"if fits else []": "if fits and snapshot.index <= node.commit else []"},
        ),
        Mistake(
            "stuck",
            broke("catches_up", "operations_return", "has_a_leader", "answered_in_time"),
            "A member did not catch up, or a kiosk did not get its result in time.",
            "Does the leader send its snapshot to a peer whose next entry is gone? Does the follower always reply, "
            "even to a snapshot that it does not need, and does it continue from the snapshot's index?",
            {'self.send(node, "snapshot", [peer], node.snapshot)': "pass"},
        ),
        *reused(READS, "logged", "behind", "old-request", "failure-forgotten", "local-refusal"),
        Mistake(
            "incomplete",
            inconsistent("restored"),
            "A result was wrong after a restart or a snapshot from the leader.",
            "The snapshot must hold a copy of everything that applying entries has built, including the sessions. Save "
            "it in the same write as the shortened log, and restore all of it, at a start and when it arrives.",
            {"dict(node.data), dict(node.sessions)": "dict(node.data), {}"},
        ),
        *reused(READS, "twice", "deposed", "bad-reply"),
        Mistake(
            "earlier-stage",
            inconsistent(),
            "A kiosk got a result that a single copy would not give.",
            "Does each method that you override still do its original work? Every member must apply each committed "
            "entry once, in order, and a result must go to the sender of that very request.",
            {"return matches": "return True"},
        ),
    ),
    hints=(
        (
            "Write one method that adopts a snapshot and shortens the log, and one that restores the store "
            "and `node.commit` from it."
        ),
        (
            "Shorten the log before you set `node.snapshot`, since `entries_after` depends on it. Copy the "
            "dicts, in both directions."
        ),
        (
            "In `on_snapshot`, ignore an index up to `node.commit`. Otherwise keep the later entries if `has` "
            "the snapshot's last one."
        ),
    ),
)

INTERVAL = ChartQuestion(
    id="interval",
    question="What is the effect of a longer interval between snapshots?",
    choices={
        "trade": "It saves snapshots, but recovery takes longer.",
        "free": "It saves snapshots at no cost.",
        "faster": "It saves snapshots, and recovery is faster.",
    },
    right="trade",
    why="Everything after the last snapshot is sent entry by entry, here 16 in each round trip.",
)

QUESTIONS = (COMMITTED, STALE, STORE, RETRY, RETRIES, READS, SNAPSHOTS, INTERVAL)

#: For ``q.load``.
FOUNDATION = {"lesson": "21_replicate_a_log", "fit": fitted, "proof": "snapshots"}

WALKTHROUGHS = (
    Walkthrough(
        "state-machine",
        "Two kiosks want one seat",
        network=partial(rules.network, stage=1),
        script=scripts.state_machine,
        of="store",
    ),
    Walkthrough(
        "sessions",
        "A retry reaches a new leader",
        network=partial(rules.network, stage=2),
        script=scripts.sessions,
        of="retries",
        figures={"figures/22_twice.svg": 4},
    ),
    Walkthrough(
        "deposed",
        "A deposed leader gets a read",
        network=partial(rules.network, stage=3),
        script=scripts.deposed,
        of="reads",
        figures={"figures/22_two_leaders.svg": 3},
    ),
    Walkthrough(
        "behind",
        "A new leader gets a read",
        network=partial(rules.network, stage=3),
        script=scripts.behind,
        of="reads",
    ),
    Walkthrough(
        "snapshot",
        "Catching up from a snapshot",
        network=partial(rules.network, stage=4, interval=scripts.INTERVAL),
        script=scripts.snapshot,
        of="snapshots",
        figures={"figures/22_discarded.svg": 3},
    ),
)
