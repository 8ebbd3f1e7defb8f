"""The directed runs and the search of each stage of lesson 22."""

from collections import Counter
from functools import partial

import store_rules as rules
import store_scenarios as play

from superlearner.teaching import DirectedRun, Suite

CALM = "nothing fails"
TOGETHER = "kiosks send requests together, and nothing fails"
OVERWRITTEN = "a new leader overwrites two proposals"
INHERITED = "a new leader inherits a proposal"
LOST = "a reply is lost, and the leader changes"
LOST_CAS = "the reply to a cas is lost"
RESTART = "a reply is lost, and all members restart"
OLD_REQUEST = "an old request arrives again"
MUCH_LATER = "a request arrives again much later"
OLD_REFUSAL = "a cas that has failed arrives again"
DEPOSED = "a deposed leader gets a read"
BEHIND = "a new leader gets a read before it has committed anything"
DEPOSED_CAS = "a deposed leader gets a cas"
LAGGING = "a follower catches up, and then gets a retry as the leader"
SAFE = [rules.valid_reply, rules.like_a_single_copy]
#: The snapshot intervals of the searches, and one that is longer than a message.
INTERVALS = (rules.INTERVAL, 1, 5)
LONG_INTERVAL = 20


def suite(stage):
    calm_rules = [*SAFE, rules.answered_in_time]
    if stage >= 3:
        calm_rules.append(rules.reads_write_nothing)
    if stage == 4:
        calm_rules += rules.SNAPSHOT_RULES
    calm = {"faults": (), "always": calm_rules}
    scenarios = [
        DirectedRun(CALM, play.calm, calm, measures=True),
        DirectedRun(TOGETHER, play.together, calm),
        DirectedRun(OVERWRITTEN, play.overwritten),
        DirectedRun(INHERITED, play.inherited),
        DirectedRun(DEPOSED, play.deposed),
        DirectedRun(DEPOSED_CAS, play.deposed_cas),
    ]
    scenarios += [
        DirectedRun("a member stays down", partial(play.one_is_down, position=position))
        for position in range(3)
    ]
    searches = ({},)
    if stage >= 2:
        scenarios += [
            DirectedRun(LOST, play.lost_reply),
            DirectedRun(LOST_CAS, partial(play.lost_reply, operation=play.BUY)),
            DirectedRun(RESTART, partial(play.lost_reply, restarts=True)),
            DirectedRun(OLD_REQUEST, play.old_request),
            DirectedRun(OLD_REFUSAL, play.old_refusal),
            DirectedRun(MUCH_LATER, partial(play.much_later, requests=2 * play.BACKLOG, seconds=0)),
            DirectedRun(MUCH_LATER, partial(play.much_later, requests=0, seconds=65)),
        ]
    if stage >= 3:
        scenarios += [DirectedRun(DEPOSED, play.overtaken), DirectedRun(BEHIND, play.behind)]
    if stage == 4:
        searches = tuple({"interval": interval} for interval in INTERVALS)
        at_rest = {"eventually": [rules.operations_return, rules.has_a_leader, rules.stays_small]}
        scenarios += [
            DirectedRun("there are many requests", play.many, at_rest),
            DirectedRun("there are many requests", play.many, at_rest | {"interval": 7}),
            DirectedRun(LAGGING, play.lagging),
            DirectedRun(LAGGING, partial(play.lagging, missed=33), {"interval": LONG_INTERVAL}),
            DirectedRun("an old snapshot arrives again", play.late_snapshot),
            DirectedRun("a deposed leader gets a snapshot", play.conflicting),
            DirectedRun("a voter restarts between two candidates", play.two_candidates),
        ]
        scenarios += [
            DirectedRun(title, partial(script, shift=shift))
            for title, script in (
                ("a follower is ahead of the leader's snapshot", play.ahead_of_the_snapshot),
                ("the reply to a snapshot is lost", play.lost_acknowledgement),
            )
            for shift in range(rules.INTERVAL)
        ]
        scenarios += [
            DirectedRun("all members restart", partial(play.blackout, requests=requests), {"interval": 4})
            for requests in range(1, 5)
        ]
        scenarios += [
            DirectedRun(
                "the power fails during a snapshot",
                partial(play.power_failure, position=position, write=write),
            )
            for position in range(2)
            for write in (1, 2, 3)
        ]
        scenarios += [
            DirectedRun("a snapshot is due at an empty entry", play.empty_entries, at_rest),
            DirectedRun("a follower gets a snapshot, and restarts", play.installed, {"interval": 1}),
            DirectedRun("a leader restarts with a proposal", play.uncommitted, {"interval": LONG_INTERVAL}),
            DirectedRun("stale entries follow a snapshot", play.stale_tail, {"interval": 7}),
        ]
    # Rarer cases come last, since the first failing run chooses the hint.
    scenarios += [
        DirectedRun(CALM, play.sold_out, calm),
        DirectedRun("a follower takes over", play.handover),
        DirectedRun("a member that knows no leader gets a request", play.leaderless),
        DirectedRun("a kiosk times out before its request commits", play.impatient),
    ]
    if stage >= 2:
        scenarios.append(DirectedRun(LOST_CAS, play.lost_refusal))
    if stage >= 3:
        scenarios.append(DirectedRun(BEHIND, partial(play.behind, restarts=True)))
    return Suite(partial(rules.network, stage=stage), tuple(scenarios), 60, features, searches)


def features(run):
    """Return the features that distinguish the causes of a violation."""
    message = run.violation.message
    found = {words for words in ("commit index", "its restart", "two leaders") if words in message}
    if run.violation.property != "like_a_single_copy":
        return found
    if has_a_retry(run.trace):
        found.add("retry")
    failed = max((one for one in run.history if one.outcome == "ok"), key=lambda one: one.completed)
    if failed.kind == "read" and any(rules.status_of(run, name).term > 1 for name in run.states):
        found.add("read after an election")
    if "installed" in run.memo or any(step.kind == "restart" for step in run.steps):
        found.add("restored")
    return found


def has_a_retry(trace):
    """Return whether the members got some request more than once, not counting the calls that they redirected."""
    messages = {message.id: message for frame in trace.frames for message in frame.sent}
    copies = Counter()
    for frame in trace.frames:
        if frame.kind != "deliver":
            continue
        call = messages[frame.message]
        redirected = any(one.target == call.source and "redirect" in one.text for one in frame.sent)
        if call.source in rules.KIOSKS and not redirected:
            copies[call.text] += 1
    return any(count > 1 for count in copies.values())
