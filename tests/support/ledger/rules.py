"""Compares the books of a run with what its clients were told.

==========  ========================================================================================================
lost-call   An acknowledged call survives, or the loss is reported. In a durable sandbox, it always survives.
lost-timer  The same holds for a timer.
lost-cast   A cast, or an actor's unawaited call, is applied, fails visibly, or is counted in ``messages_dropped``.
false-loss  No more losses are reported than have happened.
twice       No message of a client is applied twice.
resent      Nor is one from another process.
phantom     A message that a sandbox has sent is in that sandbox's state: its final checkpoint was final.
order       One sender's messages are applied in order.
definite    A call that raises a ``definite`` error has no effect.
retry       A call with a request id is retried, and does not raise.
lossless    Without a backlog, a migration, drain or restart drops no call, and no message between processes.
unsaved     The final checkpoint succeeds if all handlers are short. Only in a simulation, which is never slow.
undead      ``restore`` and ``destroy_sandbox`` remove what they should.
code        The last reload or rollback that returned decides the code.
error       Every error is a `SuperlearnerError`.
hang        Every call and operation finishes, and each sandbox serves afterwards.
==========  ========================================================================================================

After a crash, a sandbox may lose casts and unsaved changes without a report, and repeat what it has sent.
"""

import math
from collections import Counter
from itertools import pairwise

from tests.support.ledger.deployments import Simulated
from tests.support.ledger.plans import ACTORS, LOSSLESS, SERVERS, box_of
from tests.support.ledger.run import HANDLER_DEADLINE, Sent


def violations(run):
    """Return one explanation for each rule that a run has broken."""
    found = dict(run.broken)
    if run.books:
        for box in run.plan.boxes:
            found.update(judge(run, box))
    return found


def judge(run, box):
    """Yield (rule, explanation) for one sandbox."""
    release = run.releases[box.name][-1]
    for book in box.books:
        code, _ = run.books[book]
        if release not in (code, None):
            yield "code", f"{book} runs release {code}, not {release}"

    is_unsaved = box.name in run.reports.unsaved
    if is_unsaved and isinstance(run.deployment, Simulated) and not (run.crashed or is_held_up(run, box)):
        yield "unsaved", box.name

    accounts = list(accounts_of(run, box))
    for account in accounts:
        for rule, numbers in account.check():
            if numbers:
                yield rule, f"{account.book}: {len(numbers)} of stream {account.id}, such as {numbers[:4]}"

    least = sum(account.must_be_reported() for account in accounts)
    most = sum(account.may_be_reported() for account in accounts)
    reported = run.reports.dropped[box.name]
    if reported < least:
        yield "lost-cast", f"{box.name}: {least} lost, {reported} reported"
    if reported > most:
        yield "false-loss", f"{box.name}: at most {most} lost, {reported} reported"


def is_held_up(run, box):
    """Return whether an actor's method awaits a backlog that is longer than the time of a node that is removed."""
    streams = run.plan.streams
    awaited = {box_of(one.peer) for one in streams if one.box == box.name and one.hop == "awaited"}
    backlogs = (
        run.boxes[name].work * sum(one.count for one in streams if name in (one.box, box_of(one.peer)))
        for name in awaited
    )
    return (
        box.kind in ACTORS and "remove_node" in run.plan.verbs and max(backlogs, default=0) > HANDLER_DEADLINE
    )


def accounts_of(run, box):
    for id, stream in enumerate(run.plan.streams):
        if stream.box == box.name:
            yield FromClient(run, id, box.front)
        if stream.peer in box.books:
            yield FromProcess(run, id, stream.peer)


class Account:
    """The messages of one stream to one book."""

    def __init__(self, run, id, book):
        self.run = run
        self.id = id
        self.book = book
        self.stream = run.plan.streams[id]
        self.box = run.boxes[box_of(book)]
        self.rewinds = run.rewinds[self.box.name]
        self.applied = [number for number, _ in self.entries(book)]
        self.absent = sorted(set(range(self.stream.count)) - set(self.applied))
        self.repeated = [number for number, times in Counter(self.applied).items() if times > 1]
        self.is_lossless = run.plan.calm and run.plan.verbs <= set(LOSSLESS)
        #: What the sender knows about each message, by number.
        self.messages = self.sent()

    def entries(self, book):
        _, entries = self.run.books[book]
        return [(number, outcome) for id, number, outcome in entries if id == self.id]

    def sent(self):
        if self.stream.verb == "timer":
            first = self.run.sent[self.id, 0]
            return dict.fromkeys(range(self.stream.count), Sent(first.began, outcome=first.outcome))
        return {number: self.run.sent[self.id, number] for number in range(self.stream.count)}

    def with_outcome(self, *outcomes):
        return [number for number, sent in self.messages.items() if sent.outcome in outcomes]

    def fell_back(self, name):
        """Return whether a sandbox may have resumed from an earlier checkpoint."""
        return name in self.run.crashed or name in self.run.reports.unsaved

    def span(self, number):
        """Return the times between which a message was applied, if at all."""
        sent = self.messages[number]
        return sent.began, sent.ended if sent.outcome == "ok" else math.inf

    def may_be_removed(self, number):
        began, ended = self.span(number)
        return any(rewind.kept_until <= ended and began <= rewind.kept_from for rewind in self.rewinds)

    def must_be_removed(self, number):
        began, ended = self.span(number)
        return any(rewind.removed_from < began and ended < rewind.removed_until for rewind in self.rewinds)

    def lost(self, outcome):
        missing = [number for number in self.with_outcome(outcome) if number in self.absent]
        return [number for number in missing if not self.may_be_removed(number)]

    def lost_acknowledged(self):
        return self.lost("ok") if self.box.durable or not self.fell_back(self.box.name) else []

    def out_of_order(self):
        if self.repeated or "concurrent_actor" in (self.box.kind, self.run.boxes[self.stream.box].kind):
            return []
        return [later for earlier, later in pairwise(self.applied) if later < earlier]

    def applied_despite_refusal(self):
        return [number for number in self.with_outcome("refused") if number in self.applied]

    def must_be_reported(self):
        is_excused = self.fell_back(self.box.name) or self.fell_back(self.stream.box)
        return 0 if is_excused else len(self.lost("sent"))


class FromClient(Account):
    def check(self):
        yield "lost-timer" if self.stream.verb == "timer" else "lost-call", self.lost_acknowledged()
        yield "twice", self.repeated
        yield "order", self.out_of_order()
        yield "definite", self.applied_despite_refusal()
        yield "undead", [number for number in self.applied if self.must_be_removed(number)]
        failed = self.with_outcome("refused", "unknown")
        has_id = self.stream.verb == "once" or (self.box.kind in ACTORS and self.box.durable)
        if has_id and not (self.rewinds or self.run.group_failed or "reopen" in self.run.plan.verbs):
            yield "retry", failed
        if self.is_lossless:
            yield "lossless", failed + self.lost("ok")

    def may_be_reported(self):
        if self.stream.verb == "timer" and self.box.kind in SERVERS:
            return len(self.run.plan.ops)  # each stop may drop a timer's message, which `restore` repeats
        return len(self.absent) if self.stream.verb in ("cast", "mixed") else 0


class FromProcess(Account):
    def sent(self):
        first_leg = super().sent()
        entries = self.entries(self.run.boxes[self.stream.box].front)
        return {number: Sent(first_leg[number].began, outcome=outcome) for number, outcome in entries}

    @property
    def sender_forgot(self):
        return self.fell_back(self.stream.box) or self.run.rewinds[self.stream.box]

    def cut_off(self, numbers):
        """Return those whose async handlers may have outlasted a deadline: at most one for each long stop."""
        if self.run.boxes[self.stream.box].kind != "async_server" or self.stream.hop != "awaited":
            return []
        first_leg = super().sent()
        unsaved = [number for number in numbers if number not in self.messages]
        # The client's call has failed, or its cast is counted.
        told = [number for number in unsaved if first_leg[number].outcome in ("unknown", "sent")]
        return [] if self.run.plan.calm else told[: self.run.long_stops]

    def check(self):
        yield "lost-call", self.lost_acknowledged()
        if not self.sender_forgot:
            yield "resent", self.repeated
            yield "phantom", sorted(set(self.applied) - {*self.messages, *self.cut_off(self.applied)})
            yield "order", self.out_of_order()
            yield "definite", self.applied_despite_refusal()
        if self.is_lossless:
            yield "lossless", self.with_outcome("refused", "unknown") + self.lost("sent") + self.lost("ok")

    def must_be_reported(self):
        # A restore ends the sender like a crash, with whatever it has not delivered yet.
        return 0 if self.sender_forgot else super().must_be_reported()

    def may_be_reported(self):
        if self.sender_forgot:
            return math.inf
        return len([number for number in self.absent if number in self.messages] + self.cut_off(self.absent))
