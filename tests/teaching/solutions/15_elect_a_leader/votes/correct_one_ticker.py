# A single ticker with a deadline; candidates repeat their requests, and stale senders are told the term.
class Voter(GenServer):
    def init(self, me, peers):
        send_after(self_(), "tick", 0.1)
        node = {"me": me, "peers": peers, "term": 0, "leader": None, "vote": None, "backers": set()}
        self.postpone(node)
        return node

    def postpone(self, node):
        node["deadline"] = time.monotonic() + random.uniform(0.5, 1.0)

    def broadcast(self, node, kind):
        for peer in node["peers"]:
            cast(peer, (kind, node["term"], node["me"]))

    def handle_call(self, request, sender, node):
        return Reply((node["term"], node["leader"]), node)

    def handle_info(self, message, node):
        send_after(self_(), "tick", random.uniform(0.08, 0.12))
        if node["leader"] == node["me"]:
            self.broadcast(node, "beat")
            return node
        if time.monotonic() > node["deadline"]:
            node.update(term=node["term"] + 1, leader=None, vote=node["me"], backers={node["me"]})
            self.postpone(node)
        if node["vote"] == node["me"] and node["leader"] is None:
            self.broadcast(node, "ask")
        return node

    def handle_cast(self, message, node):
        kind, term, peer = message
        if term < node["term"]:
            cast(peer, ("stale", node["term"], node["me"]))
            return node
        if term > node["term"]:
            if node["leader"] == node["me"]:
                self.postpone(node)
            node.update(term=term, leader=None, vote=None, backers=set())
        if kind == "beat":
            node["leader"] = peer
            self.postpone(node)
        elif kind == "ask" and node["vote"] in (None, peer):
            node["vote"] = peer
            self.postpone(node)
            cast(peer, ("yes", term, node["me"]))
        elif kind == "yes" and node["vote"] == node["me"] and node["leader"] is None:
            node["backers"].add(peer)
            if len(node["backers"]) >= 3:
                node["leader"] = node["me"]
                self.broadcast(node, "beat")
        return node
