"""Visits every state of a small protocol under review, by calling its handlers directly.

A message stays deliverable once it has been sent, which covers delay, loss and duplication. Timers fire at any time.
"""

from ast import literal_eval
from functools import cache
from itertools import count
from pprint import pformat
from types import SimpleNamespace


class PowerFailure(Exception):
    pass


class Disk:
    def __init__(self, value, failing_write=0):
        self.value = value
        self.writes_left = failing_write

    def load(self):
        return self.value

    def save(self, value):
        self.writes_left -= 1
        if not self.writes_left:
            raise PowerFailure
        self.value = value


class Model:
    """A member is the text of its state and disk. `allows(name, state, event)` bounds the search.

    A message that it does not allow is discarded for good. The network is of no other use afterwards.
    """

    def __init__(self, network, allows):
        self.network = network
        self.names = list(network.classes)
        self.sent = []
        network.always[0].__globals__.update(
            cast=lambda *message: self.sent.append(message), send_after=lambda *_: None, self_=lambda: None
        )
        self.allows = cache(lambda name, member, event: allows(name, literal_eval(member)[0], event))
        self.outcomes = cache(self._outcomes)
        self.checked = cache(self._checked)

    def _start(self, name, disk):
        cls, *arguments = self.network.start(name, disk)
        server = cls()
        return server, server.init(*arguments)

    def _outcomes(self, name, member, event):
        """Return the member and its messages after an event, with a power failure in each write, and without."""
        found = []
        for failing_write in count(1):
            state, saved = literal_eval(member)
            disk = Disk(saved)
            self.sent.clear()
            server, restarted = self._start(name, disk)
            if event == "restart":
                return [(pformat((restarted, disk.value)), frozenset(self.sent))]
            self.sent.clear()
            disk.value, disk.writes_left = saved, failing_write
            try:
                state = (server.handle_info if event == "timer" else server.handle_cast)(event, state)
            except PowerFailure:
                _, state = self._start(name, disk)
            found.append((pformat((state, disk.value)), frozenset(self.sent)))
            if disk.writes_left > 0:
                break
        return found

    def _checked(self, members, memo):
        states = {name: literal_eval(member)[0] for name, member in zip(self.names, members, strict=True)}
        run = SimpleNamespace(states=states, memo=dict(memo))
        self.network.always[0](run)
        return frozenset(run.memo.items())

    def _successors(self, members, messages, memo):
        faults = {"clock_jump": "timer", "restart": "restart"}
        events = [event for fault, event in faults.items() if fault in self.network.allowed]
        chosen = [
            (name, one) for name in self.names for one in (*events, *self.network.requests.get(name, ()))
        ]
        before = dict(zip(self.names, members, strict=True))
        for name, event in (*messages, *chosen):
            if not self.allows(name, before[name], event):
                continue
            for member, sent in self.outcomes(name, before[name], event):
                if member != before[name] or not sent <= messages:
                    after = before | {name: member}
                    kept = frozenset(
                        (to, one) for to, one in messages | sent if self.allows(to, after[to], one)
                    )
                    yield tuple(after.values()), kept, self.checked(tuple(after.values()), memo)

    def search(self):
        """Return the number of states; raise the property's `AssertionError` if one violates it."""
        members = tuple(pformat((self._start(name, Disk(None))[1], None)) for name in self.names)
        queue = [(members, frozenset(self.sent), frozenset())]
        seen = set(queue)
        while queue:
            new = set(self._successors(*queue.pop())) - seen
            seen |= new
            queue += new
        return len(seen)
