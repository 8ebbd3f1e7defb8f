"""The questions of lesson 25. The network's model and rules decide each verdict; the mistakes only choose the hint."""

import clerk_skew
import clerk_walkthroughs as scripts
from clerk_goals import FINALE
from clerk_rules import serializable_network, snapshot_network, unjudged
from clerk_scenarios import CONFLICTS_SUITE, SERIALIZABLE_SUITE, SNAPSHOTS_SUITE
from clerks import JAZZ, STORE, has_committed

from superlearner.teaching import (
    ChartQuestion,
    Exercise,
    Mistake,
    Observation,
    Prediction,
    Recall,
    Walkthrough,
    broke,
    exercise,
)

ATOMIC = Recall(
    id="atomic",
    question="Lesson 24: a transaction is atomic. What does that promise?",
    choices={
        "alone": "No other transaction runs at the same time.",
        "whole": "All of its changes take effect, or none.",
        "commits": "It commits in the end.",
    },
    right="whole",
    why="Atomicity is about one transaction's changes. It says nothing about what others do meanwhile.",
)
TIMEOUT = Recall(
    id="timeout",
    question="Lesson 24: a request to pay gets no reply. Has the payment happened?",
    choices={"yes": "Yes.", "no": "No.", "unknown": "It may have."},
    right="unknown",
    why="Either the request or the reply may have been lost.",
)


def who_is_on_the_list(seen: Observation) -> tuple[str, tuple[()]] | None:
    run = seen.runs[-1]
    _, guests = run.states[STORE]["versions"][JAZZ][-1]
    commits = sum(map(has_committed, run.history))
    choice = {(2, 2): "both", (2, 1): "one", (1, 1): "aborted"}.get((commits, len(guests)))
    return (choice, ()) if choice else None


RACE = Prediction(
    id="race",
    question="Ann and Bob sell a jazz ticket at the same moment. What happens?",
    choices={
        "both": "Both commit, and both guests are on the list.",
        "aborted": "One is aborted, and one guest is on the list.",
        "one": "Both commit, but only one guest is on the list.",
    },
    happened=who_is_on_the_list,
    why="Both read the empty list, so each wrote a list with one name. The second commit replaced the first.",
)

SNAPSHOT = 'txn["snapshot"] = db["latest"]'
VISIBLE = 'if number <= txn["snapshot"]]'
NEWEST_VISIBLE = "return visible[-1]"
CURRENT = 'return newest <= txn["snapshot"]'

READING = (
    Mistake(
        "reply",
        broke("valid_replies"),
        "A reply did not have the required form.",
        "A read returns a value, which is a tuple of names. A version is a pair of a number and such a value.",
        {NEWEST_VISIBLE: "return self.versions(db, key)[len(visible) - 1]"},
    ),
    Mistake(
        "own-writes",
        broke(during="own write missed"),
        "A transaction did not see its own write.",
        'Until the commit, a write is only in `txn["writes"]`. Does `read` look there first?',
        {'if key in txn["writes"]:': "if False:"},
    ),
    Mistake(
        "dirty",
        broke(during="dirty read"),
        "A transaction saw a write that was not committed.",
        "A transaction may see its own writes, but nobody else's until they are committed. Where did this value "
        "come from?",
        {
            NEWEST_VISIBLE: 'unsaved = [one["writes"][key] for one in db["open"].values() if key in one["writes"]]\n'
            "        return (visible + unsaved)[-1]"
        },
    ),
    Mistake(
        "stale",
        broke(during="stale read"),
        "A transaction missed a commit that was acknowledged before it began.",
        "Compare its snapshot with the key's versions. The snapshot must be the latest commit, the version with "
        "exactly that number belongs to it, and a read wants the newest version that does.",
        {SNAPSHOT: 'txn["snapshot"] = max(0, db["latest"] - 1)'},
    ),
    Mistake(
        "moving",
        broke(during="skewed reads"),
        "A transaction's reads came from different moments.",
        "Find the commit that came between them. Each transaction needs a snapshot of its own, which never changes, "
        "and the versions in it must still be there when it reads.",
        {VISIBLE: "]"},
    ),
)


def needless_abort(example: dict[str, str]) -> Mistake:
    return Mistake(
        "needless-abort",
        broke("aborts_have_a_reason"),
        "A transaction was aborted without a conflict.",
        "Only a version that is newer than the snapshot is a conflict, and only in a key that this transaction has "
        "used. Does `may_commit` return `True` when it finds none? Is anything left over from an earlier transaction "
        "that did not commit?",
        example,
    )


LOST_UPDATE = Mistake(
    "lost-update",
    broke(during="lost update"),
    "A commit overwrote a version that its transaction had not seen.",
    "Look at the second commit. Which of the keys that it wrote had a version newer than its snapshot? One such key "
    "is enough to abort it.",
    {CURRENT: 'return newest <= txn["snapshot"] + 1'},
)

SNAPSHOTS = exercise(
    SNAPSHOTS_SUITE,
    id="snapshots",
    title="Snapshots",
    defines="Snapshots",
    praise="Every transaction read from one snapshot, which had all the commits before it.",
    mistakes=(
        *READING,
        needless_abort(
            {NEWEST_VISIBLE: f"{NEWEST_VISIBLE}\n\n    def may_commit(self, db, txn):\n        pass"}
        ),
    ),
    hints=(
        "`begin` and `install` are one line each. The snapshot is a number, not a copy.",
        "`self.versions(db, key)` is a list of pairs `(number, value)`, oldest first. Version 0 is in every snapshot.",
        'Collect the values whose `number <= txn["snapshot"]`, and return the last, unless `key in txn["writes"]`.',
    ),
    flags_copies=False,
)

CONFLICTS = exercise(
    CONFLICTS_SUITE,
    id="conflicts",
    title="The first committer wins",
    defines="FirstWins",
    praise="No update was lost, and no transaction was aborted without a conflict.",
    mistakes=(LOST_UPDATE, needless_abort({CURRENT: 'return db["latest"] <= txn["snapshot"]'}), *READING),
    hints=(
        "A key's newest version is `self.versions(db, key)[-1]`, and its number is the first part of that pair.",
        "A key is current if that number is at most the snapshot. `all(...)` is true if there are no writes.",
    ),
    flags_copies=False,
)

BOB_WRITES = '("append", "rock", "Ada")'
SKEW = Exercise(
    id="skew",
    title="Write skew",
    defines="skew",
    script=clerk_skew.play,
    passed=clerk_skew.is_skewed,
    praise="Both committed, and each missed the other's write, so each must come first. Snapshot isolation is not "
    "serializable.",
    mismatches=clerk_skew.mismatches,
    traces=clerk_skew.traces,
    mistakes=(
        Mistake(
            "form",
            clerk_skew.is_malformed,
            "The transactions could not be run.",
            'Write the steps as in section 1. A clerk needs `("read", key)` before `("append", key, name)`.',
            {BOB_WRITES: '("write", "rock", "Ada")'},
        ),
        Mistake(
            "same-key",
            clerk_skew.is_contested,
            "The first committer won, and the other was aborted.",
            "Snapshot isolation compares only the keys that the two write. How can Ada get two tickets without such "
            "a conflict?",
            {BOB_WRITES: '("append", "jazz", "Ada")'},
        ),
        Mistake(
            "no-cycle",
            clerk_skew.has_an_order,
            "Both committed, but a serial order explains their reads.",
            "A clerk must come first if they have read a list that the other then adds to. You need that in both "
            "directions.",
            {'ann = [("read", "jazz"), ("read", "rock"), ': 'ann = [("read", "jazz"), '},
        ),
    ),
    hints=(
        "Let Ann give Ada a ticket for jazz, and Bob one for rock.",
        "Each clerk first reads both lists, to make sure that Ada has not used her voucher.",
    ),
    flags_copies=False,
)

NOTE_READ = 'txn["reads"].add(key)'
SERIALIZABLE = exercise(
    SERIALIZABLE_SUITE,
    id="serializable",
    title="Validate the reads",
    defines="Serializable",
    praise="A serial order explained every committed transaction, and none was aborted without a conflict.",
    finale=FINALE,
    mistakes=(
        Mistake(
            "write-skew",
            broke(during="write skew"),
            "A transaction committed a write, although a list that it had read was no longer current.",
            "Find the transaction in the cycle that committed a write after a list that it read had changed. Was each "
            "key that it read noted, even an empty one, and compared with its snapshot at the commit?",
            {NOTE_READ: 'txn["reads"] = {key}'},
        ),
        LOST_UPDATE,
        needless_abort({'txn["reads"] = set()': 'txn["reads"] = db.setdefault("reads", set())'}),
        *READING,
    ),
    hints=(
        "`begin` and `read` each add one line to what `super()` does. Remember to return the value that was read.",
        'With no writes, return `True`. Otherwise every key in `txn["reads"]` and `txn["writes"]` must be current.',
    ),
    flags_copies=False,
)

COST = ChartQuestion(
    id="cost",
    question="When does serializability abort many more transactions than snapshot isolation?",
    choices={
        "always": "Always, by about the same number.",
        "contention": "When many transactions use the same few keys.",
        "never": "Never: the two abort the same transactions.",
    },
    right="contention",
    why="Without contention, neither aborts much, so the stronger level is almost free. With it, a sale can be aborted "
    "because of either list that it has read, and not only the one that it writes.",
)

QUESTIONS = (ATOMIC, TIMEOUT, RACE, SNAPSHOTS, CONFLICTS, SKEW, SERIALIZABLE, COST)

WALKTHROUGHS = (
    Walkthrough("sale", "One sale", network=scripts.given_store, script=scripts.one_sale, of="snapshots"),
    Walkthrough(
        "half", "Half a pass", network=scripts.given_store, script=scripts.half_a_pass, of="snapshots"
    ),
    Walkthrough(
        "snapshot", "Bob reads a snapshot", network=snapshot_network, script=scripts.snapshot, of="snapshots"
    ),
    Walkthrough(
        "overwritten",
        "A lost update, despite snapshots",
        network=unjudged,
        script=scripts.overwritten,
        of="snapshots",
        figures={"figures/25_two_clerks_overwritten.svg": 1},
    ),
    Walkthrough(
        "first-wins",
        "The first committer wins",
        network=snapshot_network,
        script=scripts.first_wins,
        of="conflicts",
    ),
    Walkthrough(
        "validation",
        "Bob's read is outdated",
        network=serializable_network,
        script=scripts.validation,
        of="serializable",
    ),
)
