# Saves its votes for others, but as a candidate saves the new term before voting for itself.
class DurableVoter(GenServer):
    def init(self, me, peers, disk):
        term, vote = disk.load() or (0, None)
        node = dict(me=me, peers=peers, disk=disk, term=term, vote=vote, leader=None, votes=set(), timer=0)
        self.wait(node)
        return node

    def wait(self, node, seconds=None):
        node["timer"] += 1
        send_after(self_(), node["timer"], seconds or random.uniform(0.4, 0.8))

    def enter(self, node, term):
        node.update(term=term, vote=None, leader=None, votes=set())
        node["disk"].save((term, None))
        self.wait(node)

    def handle_call(self, request, sender, node):
        return Reply((node["term"], node["leader"]), node)

    def handle_info(self, timer, node):
        if timer != node["timer"]:
            return node
        if node["leader"] == node["me"]:
            kind = "beat"
            self.wait(node, 0.1)
        else:
            kind = "ask"
            self.enter(node, node["term"] + 1)
            node.update(vote=node["me"], votes={node["me"]})
        for peer in node["peers"]:
            cast(peer, (kind, node["term"], node["me"]))
        return node

    def handle_cast(self, message, node):
        kind, term, peer = message
        if term < node["term"]:
            return node
        if term > node["term"]:
            self.enter(node, term)
        if kind == "beat":
            node["leader"] = peer
            self.wait(node)
        elif kind == "ask" and node["vote"] is None:
            node["vote"] = peer
            node["disk"].save((term, peer))
            cast(peer, ("yes", term, node["me"]))
        elif kind == "yes" and node["vote"] == node["me"] and node["leader"] is None:
            node["votes"].add(peer)
            if len(node["votes"]) >= 3:
                node["leader"] = node["me"]
                self.handle_info(node["timer"], node)
        return node
