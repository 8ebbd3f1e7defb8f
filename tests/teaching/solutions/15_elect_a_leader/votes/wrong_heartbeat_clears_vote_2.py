# Forgets its vote when a heartbeat arrives, so a late candidate can win the same term.
@dataclass
class Node:
    me: str
    peers: list
    term: int = 0
    leader: str | None = None
    voted_for: str | None = None
    votes: set = field(default_factory=set)
    timer: int = 0


class Voter(GenServer):
    def handle_call(self, request, sender, node):
        return Reply((node.term, node.leader), node)

    def set_timer(self, node, seconds):
        node.timer += 1
        send_after(self_(), node.timer, seconds)

    def handle_info(self, timer, node):
        if timer == node.timer:
            self.on_timeout(node)
        return node

    def init(self, me, peers):
        node = Node(me, peers)
        self.set_timer(node, random.uniform(0.4, 0.8))
        return node

    def on_timeout(self, node):
        if node.leader == node.me:
            kind = "beat"
            self.set_timer(node, 0.1)
        else:
            kind = "ask"
            node.term, node.leader, node.voted_for, node.votes = node.term + 1, None, node.me, {node.me}
            self.set_timer(node, random.uniform(0.4, 0.8))
        for peer in node.peers:
            cast(peer, (kind, node.term, node.me))

    def handle_cast(self, message, node):
        kind, term, peer = message
        if term < node.term:
            return node
        if term > node.term:
            node.term, node.leader, node.voted_for, node.votes = term, None, None, set()
            self.set_timer(node, random.uniform(0.4, 0.8))
        if kind == "beat":
            node.leader, node.voted_for, node.votes = peer, None, set()  # the election is over
            self.set_timer(node, random.uniform(0.4, 0.8))
        elif kind == "ask" and node.voted_for is None:
            node.voted_for = peer
            cast(peer, ("yes", term, node.me))
        elif kind == "yes" and node.voted_for == node.me and node.leader is None:
            node.votes.add(peer)
            if len(node.votes) >= 3:
                node.leader = node.me
                self.on_timeout(node)
        return node
