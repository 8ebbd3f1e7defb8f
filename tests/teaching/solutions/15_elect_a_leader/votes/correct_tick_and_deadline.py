# One periodic tick and a deadline; votes are kept per term, and a candidate repeats its request at every tick.
class Voter(GenServer):
    def init(self, me, peers):
        send_after(self_(), "tick", random.uniform(0, 0.1))
        node = {"me": me, "peers": peers, "term": 0, "leader": None, "ballots": {}, "votes": set()}
        self.postpone(node)
        return node

    def postpone(self, node):
        node["deadline"] = time.monotonic() + random.uniform(0.5, 1.0)

    def handle_call(self, request, sender, node):
        return Reply((node["term"], node["leader"]), node)

    def handle_info(self, message, node):
        send_after(self_(), "tick", 0.1)
        me = node["me"]
        if node["leader"] != me and time.monotonic() > node["deadline"]:
            node.update(term=node["term"] + 1, leader=None, votes={me})
            node["ballots"][node["term"]] = me
            self.postpone(node)
        for peer in node["peers"]:
            if node["leader"] == me:
                cast(peer, ("lead", node["term"], me))
            elif node["leader"] is None and node["votes"] and peer not in node["votes"]:
                cast(peer, ("ask", node["term"], me))
        return node

    def handle_cast(self, message, node):
        kind, term, peer = message
        if term < node["term"]:
            cast(peer, ("behind", node["term"], node["me"]))
            return node
        if term > node["term"]:
            if node["leader"] == node["me"]:
                self.postpone(node)
            node.update(term=term, leader=None, votes=set())
        if kind == "lead":
            node["leader"] = peer
            self.postpone(node)
        elif kind == "ask" and node["ballots"].setdefault(term, peer) == peer:
            cast(peer, ("vote", term, node["me"]))
            self.postpone(node)
        elif kind == "vote" and node["votes"]:
            node["votes"].add(peer)
            if len(node["votes"]) >= 3:
                node["leader"] = node["me"]
        return node
