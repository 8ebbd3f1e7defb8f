# Polls a deadline on one periodic tick, and repeats vote requests that have no answer.
@dataclass
class Member:
    me: str
    peers: list
    term: int = 0
    leader: str | None = None
    voted_for: str | None = None
    votes: set = field(default_factory=set)
    deadline: float = 0

    def postpone(self):
        self.deadline = time.monotonic() + random.uniform(0.5, 1.0)

    def send(self, kind, *peers):
        for peer in peers:
            cast(peer, (kind, self.term, self.me))


class Voter(GenServer):
    def init(self, me, peers):
        node = Member(me, peers)
        node.postpone()
        send_after(self_(), "tick", random.uniform(0, 0.1))
        return node

    def handle_call(self, request, sender, node):
        return Reply((node.term, node.leader), node)

    def handle_info(self, message, node):
        send_after(self_(), "tick", 0.1)
        if node.leader == node.me:
            node.postpone()
            node.send("heartbeat", *node.peers)
        elif time.monotonic() >= node.deadline:
            node.term, node.leader, node.voted_for, node.votes = node.term + 1, None, node.me, {node.me}
            node.postpone()
            node.send("request", *node.peers)
        elif node.votes and node.leader is None:
            node.send("request", *(peer for peer in node.peers if peer not in node.votes))
        return node

    def handle_cast(self, message, node):
        kind, term, peer = message
        if term > node.term:
            node.term, node.leader, node.voted_for, node.votes = term, None, None, set()
        if term < node.term:
            return node
        if kind == "heartbeat":
            node.leader = peer
            node.postpone()
        elif kind == "request" and node.voted_for in (None, peer):
            node.voted_for = peer
            node.postpone()
            node.send("vote", peer)
        elif kind == "vote" and node.votes and node.leader is None:
            node.votes.add(peer)
            if len(node.votes) >= 3:
                node.leader = node.me
                node.send("heartbeat", *node.peers)
        return node
