# Saves only the term, and abstains in that term after a restart.
class Voter(GenServer):
    def init(self, me, peers):
        self.me, self.peers = me, peers
        self.term, self.leader, self.ballots = 0, None, {}
        self.postpone()
        send_after(self_(), "tick", 0.1)
        return ()

    def postpone(self):
        self.deadline = time.monotonic() + random.uniform(0.5, 1.0)

    def handle_call(self, request, sender, state):
        return Reply((self.term, self.leader), state)

    def announce(self):
        for peer in self.peers:
            cast(peer, {"from": self.me, "term": self.term, "vote": self.ballots.get(self.me), "leads": self.leader == self.me})

    def handle_info(self, message, state):
        if self.leader != self.me and time.monotonic() > self.deadline:
            self.term, self.leader, self.ballots = self.term + 1, None, {self.me: self.me}
            self.postpone()
        if self.leader in (None, self.me) and self.ballots:
            self.announce()
        send_after(self_(), "tick", 0.1)
        return state

    def handle_cast(self, message, state):
        if message["term"] > self.term:
            self.term, self.leader, self.ballots = message["term"], None, {}
            self.postpone()
        if message["term"] == self.term:
            self.ballots[message["from"]] = message["vote"]
            if message["leads"]:
                self.leader = message["from"]
                self.postpone()
            elif self.me not in self.ballots and message["vote"] == message["from"]:
                self.ballots[self.me] = message["from"]
                self.announce()
            elif list(self.ballots.values()).count(self.me) >= 3:
                self.leader = self.me
        return state


class DurableVoter(Voter):
    def init(self, me, peers, disk):
        super().init(me, peers)
        self.disk = disk
        self.term = self.saved = disk.load() or 0
        self.ballots = {me: None}
        return ()

    def announce(self):
        if self.saved != self.term:
            self.disk.save(self.term)
            self.saved = self.term
        super().announce()
