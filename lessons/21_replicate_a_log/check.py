"""The questions of lesson 21. The rules of `log_rules` decide each verdict; the mistakes here only choose the hint."""

from dataclasses import replace
from functools import partial

import log_rules as rules
import log_walkthroughs as scripts
from log_finale import FINALE
from log_suites import RESTARTED_LEADER, suite

from superlearner.teaching import ChartQuestion, Mistake, Prediction, Recall, Walkthrough, broke, exercise


def never_repaired(seen):
    """Find a log that never caught up, although the leader did not change."""
    return broke("logs_converge")(seen) if no_steady_leader(seen) is None else None


def no_steady_leader(seen):
    """Find a run without a lasting leader, even if what it broke first was the deadline for a repair."""
    if broke("logs_converge", during="leaders keep changing")(seen) is not None:
        return ()
    return broke("leader_stays", "leader_is_elected")(seen)


def crashed_after_its_restart(seen):
    """Find an exception in the run in which a leader restarts."""
    return () if seen.answers["title"] == RESTARTED_LEADER and "Your code raised" in seen.answers else None


def reused(exercise, *, without=(), examples=None):
    """Return the mistakes of an earlier stage for a later one, whose check has the same requirements.

    `examples` replaces those examples that break another requirement first in the later stage.
    """
    examples = examples or {}
    reminder = " If this worked before, does each method that you override still do its original work?"
    return tuple(
        replace(
            mistake,
            hint=mistake.hint.removesuffix(reminder) + reminder,
            example=examples.get(mistake.id, mistake.example),
        )
        for mistake in exercise.mistakes
        if mistake.id not in without
    )


# -- The questions

VOTES = Recall(
    id="votes",
    question="Lesson 15: can two nodes consider themselves the leader at the same moment?",
    choices={
        "never": "No, a majority prevents that.",
        "terms": "Yes, but only in different terms.",
        "clocks": "Only if their clocks disagree.",
    },
    right="terms",
    why="A leader that is cut off keeps leading its old term while the others elect a new one.",
)
HALFWAY = Recall(
    id="halfway",
    question="Lesson 15: a node has sent a request, and no reply has come in time. What becomes of the request?",
    choices={
        "lost": "It was lost, so it has no effect.",
        "kept": "It is sure to take effect in the end.",
        "either": "It may or may not take effect.",
    },
    right="either",
    why="Silence proves nothing: the request may be lost or late, or only its reply may be.",
)


def alphas_log(seen):
    log = seen.runs[-1].states["alpha"]["log"]
    choices = {("Bob", "Cy"): "repaired", ("Ann", "Cy"): "mixed", ("Ann", "Bob", "Cy"): "all"}
    return choices[tuple(log[index] for index in sorted(log))], ()


REJOIN = Prediction(
    id="rejoin",
    question="Which orders does alpha's log hold in the end?",
    choices={
        "repaired": "Bob's and Cy's, like beta's.",
        "mixed": "Ann's and Cy's.",
        "all": "Ann's, Bob's and Cy's.",
    },
    happened=alphas_log,
    why="Both leaders used index 1. Alpha never received Bob's order, and Cy's fitted right after Ann's.",
)

KEEPS_MATCH_INDEXES = {"dict.fromkeys(node.peers, 0)": "dict.fromkeys(node.peers, 0) | node.match_index"}

LATE_REFUSAL = Mistake(
    "late-refusal",
    broke("resending_ends"),
    "A leader kept resending an entry, although the follower had it and kept replying.",
    "A refusal may be older than the follower's last success. Can it move the next index down to the match index, or "
    "below? If so, does a success move it up again, even one that leaves the match index as it is?",
    {"node.match_index[peer] < index < node.next_index[peer]": "index < node.next_index[peer]"},
)

APPEND = exercise(
    suite(1, runs=80),
    id="append",
    title="Append and repair",
    defines="Replicator",
    likely=("a leader restarts, and gets the replies to its last messages",),
    praise="Logs with a common entry agreed up to it, and every follower got its leader's log.",
    mistakes=(
        Mistake(
            "always-truncates",
            broke("only_conflicts_are_deleted"),
            "A node deleted an entry without a conflict.",
            "A late message carries fewer entries than the follower has since accepted. Do you delete only from the "
            "first entry whose term differs, and only on a leader's message?",
            {"if not self.has(node, index, entry[0]):": "if True:"},
        ),
        Mistake(
            "misplaced",
            broke("logs_match", during="misplaced"),
            "A log had an entry that no leader had appended there.",
            "A message can arrive twice, or late. Does each entry go to the index that the leader gave it, with the "
            "term in which it was first appended?",
            {"self.put(node, index, entry)": "self.put(node, index, (node.term, entry[1]))"},
        ),
        Mistake(
            "mismatch",
            broke("logs_match"),
            "Two logs had an entry with the same index and term, but were not identical up to there.",
            "Does a follower compare the term of the previous entry, not just its index? Does it recognise a "
            "conflict by the terms, even if the commands are equal, and then also delete all later entries?",
            {"if not self.has(node, previous, previous_term):": "if previous > self.last_index(node):"},
        ),
        Mistake(
            "leader-log",
            broke("leader_appends"),
            "A leader did not simply append to its log.",
            "A command becomes the entry `(node.term, command)`, after the last one. Only followers delete entries.",
            {"(node.term, command))": "(1, command))"},
        ),
        Mistake(
            "trusts-old-progress",
            broke("logs_converge", "match_indexes_are_true", during="two reigns"),
            "A node that led for the second time misjudged a follower's log, or did not repair it.",
            "What a leader learned in an earlier term may be false now. Does it start each term with fresh indexes, "
            "and ignore replies from earlier terms?",
            KEEPS_MATCH_INDEXES,
        ),
        Mistake(
            "false-match",
            broke("match_indexes_are_true"),
            "A leader believed that a follower had entries that it lacked.",
            "Stage two commits by these numbers. Does the follower check the previous entry's term, even without new "
            "entries? Does it reply with the index of the message's last entry, since its own log may end in stale "
            "ones? Does the leader take the match index from that reply, since its own log may have grown?",
            {"[leader], previous + len(entries))": "[leader], self.last_index(node))"},
        ),
        Mistake(
            "not-acknowledged",
            broke("entries_are_acknowledged"),
            "A second after a follower had stored an entry, its leader had not recorded that, or still sent it.",
            "Stage two commits by what the leader knows. Does the follower reply to every message that it accepts? "
            "Does the leader then record the match index, and move the next index past it?",
            {'self.send(node, "accepted", [leader], previous + len(entries))': "pass"},
        ),
        LATE_REFUSAL,
        Mistake(
            "no-repair",
            never_repaired,
            "A follower never got its leader's log.",
            "Follow the last heartbeats in the debugger. Does the follower check the previous entry's term, even when "
            "there are no new entries, and replace each entry whose term differs? Does the leader step back after a "
            "refusal, and take the match index from the reply, not from its own log, which may have grown?",
            {"self.refuse(node, leader, previous)": "pass"},
        ),
        Mistake(
            "reply-after-restart",
            crashed_after_its_restart,
            "Your node crashed, in the test in which a leader restarts and gets replies to its earlier messages.",
            "Stage three builds on this: the node is still in the same term, but has no next or match indexes. Do "
            "`on_accepted` and `on_refused` do nothing unless `node.leader == node.me`?",
            {
                "if node.leader == node.me and index > node.match_index[peer]:": "if index > node.match_index[peer]:"
            },
        ),
        Mistake(
            "two-leaders",
            broke("one_leader_per_term"),
            "Two nodes won the same term.",
            "This is lesson 15's election: one vote per term, and a tally that starts empty in each term.",
            {"        node.votes = set()\n": ""},
        ),
        Mistake(
            "no-leader",
            no_steady_leader,
            "The nodes did not keep one leader, although nothing was failing.",
            "Every message with entries is also a heartbeat, even one that is refused. Does the follower note its "
            "leader and reset its election timer, and does the leader keep sending when it has nothing new?",
            {"        self.on_heartbeat(node, leader)\n": "        node.leader = leader\n"},
        ),
        Mistake(
            "no-status",
            broke("valid_reply"),
            'Your node did not promptly reply to "status" with a term, a leader, a log and a commit index.',
            "Reply with a value such as `(2, 'beta', [(1, 'seat 7')], 0)`. The log has no placeholder for entry 0.",
            {"(node.term, command))": "command)"},
        ),
        Mistake(
            "flood",
            broke("flood"),
            "Your nodes flooded the network.",
            "Does every reply cause another message? Send again only if the reply has changed the next index.",
            {"HEARTBEAT_INTERVAL = 0.1": "HEARTBEAT_INTERVAL = 0.0005"},
        ),
    ),
    hints=(
        (
            'You need three messages: "append" with the previous index and term, the entries and the commit index; '
            '"accepted" with `previous + len(entries)`; and "refused" with `previous`. The follower '
            'sends the second as `self.send(node, "accepted", [leader], index)`.'
        ),
        (
            "Write a method that says whether the log has a given term at a given index. It decides both whether to "
            "refuse a message, and whether to `put` each of its entries. `self.lead(node)` sends to all followers."
        ),
        (
            "Replies arrive late and twice, so use the index in the reply, and never count up or down. Ignore a reply "
            "unless you lead, a success unless it raises the match index, and a refusal unless its index lies strictly "
            "between the match index and the next index."
        ),
    ),
)

COMMIT = exercise(
    suite(2, runs=130),
    id="commit",
    title="Commit",
    defines="Committer",
    likely=("a voter has not heard of a commit", "two of five nodes crash"),
    praise="No committed entry was lost or contradicted, and commands committed once the faults had ended.",
    mistakes=(
        Mistake(
            "length-only",
            broke("leaders_have_committed_entries", during="long log"),
            "A node became leader without a committed entry, and with another entry in its place.",
            "An old leader can pile up entries that nobody accepts. Which counts first: the term of the last entry, "
            "or the length? And is that the entry's term, not the candidate's?",
            {"if log_end >= self.log_end(node):": "if log_end[1] >= self.log_end(node)[1]:"},
        ),
        Mistake(
            "no-log-check",
            broke("leaders_have_committed_entries"),
            "A node became leader without a committed entry.",
            "Its voter had that entry. Does a vote request say how the candidate's log ends, and does the voter "
            "compare that with its own whole log, committed or not?",
            {"if log_end >= self.log_end(node):": "if True:"},
        ),
        Mistake(
            "figure-8",
            broke("committed_for_good"),
            "A leader committed an entry of an earlier term that could still be overwritten.",
            "This is Figure 8. Counting copies is enough only for an entry of which term?",
            {" and self.term_at(node, on_majority) == node.term": ""},
        ),
        Mistake(
            "commits-too-far",
            broke("commits_agree", "committed_on_a_majority", during="follower"),
            "A follower had a wrong commit index, or gave up a committed entry.",
            "A message proves that the logs match only up to its last entry, and only if it is accepted; what follows "
            "in the follower's log may be stale. A late message must not lower the commit index either.",
            {
                "min(commit, previous + len(entries))": "min(commit, self.last_index(node))",
                "[: self.BATCH]": "[: self.BATCH if node.match_index[peer] or not previous else 0]",
            },
        ),
        Mistake(
            "stale-reply",
            broke("committed_on_a_majority", during="old reply"),
            "A leader committed an entry that no majority had, after a message from an earlier term had arrived.",
            "That reply was about another log. Does every reply carry its term, and does the leader ignore old ones?",
            {"if term >= node.term:": "if term >= node.term or kind == 'accepted':"},
        ),
        Mistake(
            "old-match",
            broke("committed_on_a_majority", during="second reign"),
            "A node that led for the second time committed an entry that no majority had.",
            "Its log has changed since its first time. What does it know about its followers when it is elected?",
            KEEPS_MATCH_INDEXES,
        ),
        Mistake(
            "no-majority",
            broke("committed_on_a_majority", "commits_agree"),
            "A leader's commit index was wrong.",
            "Does a match index come from the reply, not from the leader's log, which may have grown, or from the "
            "follower's, which may end in stale entries? Does each follower count once, and is the majority right for "
            "three nodes and for five? A commit index only rises.",
            {".on_accepted(node, peer, index)": ".on_accepted(node, peer, self.last_index(node))"},
        ),
        Mistake(
            "no-commit",
            broke("commands_commit"),
            "A command reached every running node, but not all of them committed it.",
            "Does the leader count itself, and look past entries of earlier terms? Do followers learn the commit index "
            "from heartbeats without entries too?",
            {"lengths[len(node.peers) // 2]": "lengths[0]"},
        ),
        Mistake(
            "no-winner",
            broke("leader_is_elected"),
            "A connected majority did not agree on a leader.",
            "Does a candidate get the vote of a node with an equal log, or with a longer one that ends in an earlier "
            "term? Does a node that refuses its vote still adopt the term, and keep a timer running?",
            {"if log_end >= self.log_end(node):": "if log_end > self.log_end(node):"},
        ),
        *reused(
            APPEND,
            without=("trusts-old-progress", "false-match", "not-acknowledged", "late-refusal"),
            examples={
                "mismatch": {"node.log[index - 1 :] = [entry]": "node.log[index - 1 : index] = [entry]"}
            },
        ),
    ),
    hints=(
        "Sort the match indexes together with the leader's own last index. The middle one is on a majority.",
        (
            "A follower that accepts a message may commit up to `min(commit, previous + len(entries))`. One that "
            "refuses it has learned nothing."
        ),
        (
            "Send `(term of the last entry, its index)` with the vote request. Python compares such pairs just as "
            "rule 3 does, so vote only if the candidate's pair is at least your own."
        ),
    ),
)

RESTART = exercise(
    suite(3, runs=130),
    id="restart",
    title="Restarts",
    defines="DurableLog",
    likely=(
        "a leader restarts and is asked to vote",
        "a follower replies, and restarts",
        "a voter loses power",
    ),
    praise="No restart lost a committed entry or a vote, and the log recovered without new commands.",
    mistakes=(
        Mistake(
            "saves-late",
            broke(
                "committed_on_a_majority",
                "one_leader_per_term",
                "leaders_have_committed_entries",
                during="power_failure",
            ),
            "A node broke a promise, after a power failure during a disk write.",
            "Its message was on its way, but the entry or vote never reached the disk. Which must happen first?",
            {
                "        self.save(node)\n": "",
                "node.me, *details))": "node.me, *details))\n        self.save(node)",
            },
        ),
        Mistake(
            "commits-on-restart",
            broke(during="commits in init"),
            "A node committed an entry just by restarting.",
            "An entry on the disk may be one that nobody else has. What can a restarted node know to be committed?",
            {"(0, None, [])": "(0, None, [])\n        node.commit = len(node.log)"},
        ),
        Mistake(
            "forgets-entries",
            broke(
                "committed_on_a_majority", "leaders_have_committed_entries", "commits_agree", during="restart"
            ),
            "After a restart, a committed entry was missing or different, or a commit index was wrong.",
            "Is the whole log on the disk before a follower acknowledges it, and before a leader counts its own copy? "
            "A log can change without changing its length, and a saved list must not be compared with itself. "
            "Can a leader that has restarted, and is now a follower, still commit in `on_accepted`?",
            {"promise = node.term, node.voted_for, node.log": "promise = node.term, node.voted_for, []"},
        ),
        Mistake(
            "forgets-vote",
            broke("one_leader_per_term", during="restart"),
            "Two nodes won the same term, after a restart.",
            "The log is not all that must survive. Is every vote on the disk before it is sent?",
            {"promise = node.term, node.voted_for, node.log": "promise = node.term, None, node.log"},
        ),
        Mistake(
            "forgets-term",
            broke("term_is_kept"),
            "A node went back to an earlier term than one in which it had sent a message.",
            "Its peers remember that message. Is the term saved before every message, and does `load` restore it?",
            {"node.term, node.voted_for, node.log = node.disk": "_, node.voted_for, node.log = node.disk"},
        ),
        Mistake(
            "waits-for-a-customer",
            broke("whole_log_commits"),
            "Entries of earlier terms stayed uncommitted while no new command arrived.",
            "A leader needs an entry of its own term. Stage one allows one that no customer has sent.",
            {"self.propose(node, None)": "pass"},
        ),
        Mistake(
            "bad-restart",
            broke(during="restart"),
            "After a restart, the log broke a requirement.",
            "Does a node come back as a follower, with an election timer running, and with every entry that it has "
            "acknowledged?",
            {"self.load(node)\n": "self.load(node)\n        if node.term:\n            return node\n"},
        ),
        Mistake(
            "bad-empty-entry",
            broke("logs_match", during="invented command"),
            "A new leader appended a command that no customer had sent.",
            "The only entry that a leader may add by itself has the command `None`.",
            {"self.propose(node, None)": "self.propose(node, 'nothing')"},
        ),
        *reused(
            COMMIT,
            without=("reply-after-restart",),
            examples={
                "misplaced": {
                    "self.put(node, index, entry)": "self.put(node, index, (entry[0] + bool(entry[1]), entry[1]))"
                },
                "leader-log": {"(node.term, command))": "(node.term + bool(command), command))"},
            },
        ),
    ),
    hints=(
        "A leader counts an acknowledgement towards a majority. What must therefore survive a restart?",
        "Save the term, the vote and the log in one write. `send` calls `save` before every message.",
        "A new leader can propose the command `None`. Once that entry is committed, so are all before it.",
    ),
)

BACKTRACK = exercise(
    suite(4, runs=80),
    id="backtrack",
    title="Catch up quickly",
    defines="Raft",
    likely=(
        "a follower lacks many entries",
        "commands arrive one at a time",
        "a follower has many conflicting entries",
    ),
    finale=FINALE,
    praise="Your Raft repaired long logs in a few messages, and met every earlier requirement.",
    mistakes=(
        Mistake(
            "slow-conflict",
            broke("quick_repair", during="conflict"),
            "Replacing a follower's conflicting entries took too many messages.",
            "The follower has many entries of the conflicting term. Can one refusal skip them all?",
            {"                index -= 1": "                break"},
        ),
        Mistake(
            "slow-gap",
            broke("quick_repair"),
            "Bringing a short log up to date took too many messages.",
            "The follower knows where its log ends. Does its refusal say so, and does the leader jump there? Does each "
            "message then carry at least four entries?",
            {"index = self.last_index(node) + 1\n        else": "pass\n        else"},
        ),
        Mistake(
            "starts-over",
            broke("few_repeats"),
            "A repair sent many entries that the follower already had.",
            "Going back to the start is quick, but resends the whole history. Go back only to the end of the "
            "follower's log, or to the start of the conflicting term.",
            {"super().refuse(node, leader, index)": "super().refuse(node, leader, 1)"},
        ),
        Mistake(
            "chatty",
            broke("few_messages", "flood"),
            "Your nodes sent too many messages.",
            "Ten heartbeats a second are enough. Does a reply cause another message even if it brought no news?",
            {"HEARTBEAT_INTERVAL = 0.1": "HEARTBEAT_INTERVAL = 0.02"},
        ),
        Mistake(
            "resends",
            broke("few_copies"),
            "A leader sent one command to a follower too often.",
            "Does a success move the follower's next index past those entries, and does a message start there?",
            {"node.next_index[peer] = index + 1": "node.next_index[peer] = index"},
        ),
        LATE_REFUSAL,
        Mistake(
            "stuck",
            never_repaired,
            "A follower never caught up.",
            "Follow the leader's last messages to it in the debugger. If it refuses them, does each refusal move the "
            "next index back by at least one, and never below 1? If it accepts them, does it check the previous "
            "entry's term, and does the leader take the match index from the reply?",
            {"super().refuse(node, leader, index)": "super().refuse(node, leader, index + 1)"},
        ),
        *reused(RESTART, without=("no-repair", "flood")),
    ),
    hints=(
        "Only the follower knows why it refuses: its log is too short, or it has another term at that index.",
        (
            "Let the refusal carry the index of the first entry that the leader should send. For a short log, that is "
            "`last_index + 1`."
        ),
        (
            "For a conflict, walk back while the entry before has the same term. The leader takes the result as its "
            "next index, if that is lower than the one it has."
        ),
    ),
)

BATCH = ChartQuestion(
    id="batch",
    question="Compared with going from 1 order per batch to 2, what does going from 16 to 32 do?",
    choices={
        "same": "It saves as many writes, for the same extra wait.",
        "diminishing": "It saves far fewer writes, for a far longer wait.",
        "free": "It saves more writes, and shortens the wait.",
    },
    right="diminishing",
    why="Each doubling halves the writes that are left, but doubles the time that a batch takes to fill. The "
    "messages stop falling sooner, since heartbeats are sent anyway.",
)

QUESTIONS = (VOTES, HALFWAY, REJOIN, APPEND, COMMIT, RESTART, BACKTRACK, BATCH)

WALKTHROUGHS = (
    Walkthrough(
        "first-order",
        "An election, and one order",
        network=partial(rules.network, stage=1),
        script=scripts.first_order,
        of="append",
    ),
    Walkthrough(
        "repair",
        "A leader repairs a log",
        network=partial(rules.network, stage=1),
        script=scripts.repair,
        of="append",
        figures={"figures/21_three_logs.svg": 1},
    ),
    Walkthrough(
        "commit",
        "An order outlives its leader",
        network=partial(rules.network, stage=2),
        script=scripts.commit,
        of="commit",
        figures={"figures/21_not_committed.svg": 2},
    ),
    Walkthrough(
        "old-entry",
        "An entry on a majority is erased",
        network=partial(rules.network, stage=2),
        script=scripts.old_entry,
        of="commit",
        figures={"figures/21_old_entry.svg": 4},
    ),
    Walkthrough(
        "own-entry",
        "A newer entry protects it",
        network=partial(rules.network, stage=2),
        script=scripts.own_entry,
        of="commit",
    ),
    Walkthrough(
        "blackout",
        "Recovery from a blackout",
        network=partial(rules.network, stage=3),
        script=scripts.blackout,
        of="restart",
        figures={"figures/21_blackout.svg": 4},
    ),
    Walkthrough(
        "skip",
        "A repair in two refusals",
        network=partial(rules.network, stage=4),
        script=scripts.skip,
        of="backtrack",
        figures={"figures/21_far_behind.svg": 1},
    ),
)
