# Skips the write when the term on disk is current, so a vote that follows the adoption of its term is lost.
@dataclass
class Node:
    me: str
    peers: list
    term: int = 0
    leader: str | None = None
    voted_for: str | None = None
    votes: set = field(default_factory=set)
    timer: int = 0
    disk: object = None


class DurableVoter(GenServer):
    def handle_call(self, request, sender, node):
        return Reply((node.term, node.leader), node)

    def set_timer(self, node, seconds):
        node.timer += 1
        send_after(self_(), node.timer, seconds)

    def wait_for_leader(self, node):
        self.set_timer(node, random.uniform(0.4, 0.8))

    def handle_info(self, timer, node):
        if timer == node.timer:
            self.on_timeout(node)
        return node

    def init(self, me, peers, disk):
        node = Node(me, peers, disk=disk)
        node.term, node.voted_for = disk.load() or (0, None)
        self.wait_for_leader(node)
        return node

    def save(self, node):
        saved = node.disk.load()
        if saved is None or saved[0] != node.term:
            node.disk.save((node.term, node.voted_for))

    def broadcast(self, node, kind):
        for peer in node.peers:
            cast(peer, (kind, node.term, node.me))

    def on_timeout(self, node):
        if node.leader == node.me:
            self.broadcast(node, "heartbeat")
            self.set_timer(node, 0.1)
        else:
            node.term += 1
            node.leader, node.voted_for = None, node.me
            node.votes = {node.me}
            self.save(node)
            self.broadcast(node, "request")
            self.wait_for_leader(node)

    def handle_cast(self, message, node):
        kind, term, peer = message
        if term < node.term:
            return node
        if term > node.term:
            node.term, node.leader, node.voted_for, node.votes = term, None, None, set()
            self.save(node)
            self.wait_for_leader(node)
        if kind == "heartbeat":
            node.leader = peer
            self.wait_for_leader(node)
        elif kind == "request" and node.voted_for in (None, peer):
            node.voted_for = peer
            self.save(node)
            cast(peer, ("vote", term, node.me))
            self.wait_for_leader(node)
        elif kind == "vote" and node.voted_for == node.me and node.leader is None:
            node.votes.add(peer)
            if len(node.votes) >= 3:
                node.leader = node.me
                self.on_timeout(node)
        return node
