# A pre-vote delays each election, and the vote is never saved.
from superlearner.otp import cancel_timer


class Voter(GenServer):
    def init(self, me, peers, disk):
        s = dict(me=me, peers=peers, term=0, vote=None, leader=None, votes=set(), polled=None, round=0, heard=None, timer=None, n=0, disk=disk)
        s["term"] = disk.load() or 0
        self.arm(s, random.uniform(0.45, 0.9))
        return s

    def arm(self, s, seconds):
        if s["timer"] is not None:
            cancel_timer(s["timer"])
        s["n"] += 1
        s["timer"] = send_after(self_(), s["n"], seconds)

    def tell(self, s, peers, kind, extra=None):
        s["disk"].save(s["term"])
        for peer in peers:
            cast(peer, (kind, s["term"], s["me"], extra))

    def handle_call(self, request, sender, s):
        return Reply((s["term"], s["leader"]), s)

    def handle_info(self, n, s):
        if n != s["n"]:
            return s
        if s["leader"] == s["me"]:
            self.tell(s, s["peers"], "beat")
            self.arm(s, 0.1)
        else:
            s.update(polled={s["me"]}, round=s["round"] + 1)
            self.tell(s, s["peers"], "poll", s["round"])
            self.arm(s, random.uniform(0.45, 0.9))
        return s

    def handle_cast(self, message, s):
        kind, term, peer, extra = message
        if term < s["term"]:
            if kind != "newer":
                self.tell(s, [peer], "newer")
            return s
        if term > s["term"]:
            s.update(term=term, vote=None, leader=None, votes=set(), polled=None, heard=None)
            self.arm(s, random.uniform(0.45, 0.9))
        if kind == "beat":
            s.update(leader=peer, heard=time.monotonic(), polled=None)
            self.arm(s, random.uniform(0.45, 0.9))
        elif kind == "poll" and s["leader"] != s["me"] and (s["heard"] is None or time.monotonic() - s["heard"] > 0.35):
            self.tell(s, [peer], "would", extra)
        elif kind == "would" and s["polled"] is not None and extra == s["round"]:
            s["polled"].add(peer)
            if len(s["polled"]) >= 3:
                s.update(term=s["term"] + 1, vote=s["me"], votes={s["me"]}, leader=None, polled=None, heard=None)
                self.tell(s, s["peers"], "ask")
                self.arm(s, random.uniform(0.45, 0.9))
        elif kind == "ask" and s["vote"] in (None, peer):
            s.update(vote=peer, polled=None)
            self.tell(s, [peer], "yes")
            self.arm(s, random.uniform(0.45, 0.9))
        elif kind == "yes" and s["vote"] == s["me"] and s["leader"] is None:
            s["votes"].add(peer)
            if len(s["votes"]) >= 3:
                s.update(leader=s["me"], polled=None)
                self.arm(s, 0)
        return s


DurableVoter = Voter
