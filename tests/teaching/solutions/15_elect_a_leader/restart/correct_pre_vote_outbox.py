# Pre-vote, with an outbox that is sent after each handler has saved.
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
        self.heard, self.willing = time.monotonic(), set()
        self.wait(node)
        return node

    def wait(self, node):
        self.set_timer(node, random.uniform(0.4, 0.8))

    def send(self, node, peers, kind):
        for peer in peers:
            cast(peer, (kind, node.term, node.me))

    def on_timeout(self, node):
        if node.leader == node.me:
            self.send(node, node.peers, "beat")
            self.set_timer(node, 0.1)
        else:
            self.willing = {node.me}
            self.send(node, node.peers, "poll")
            self.wait(node)

    def stand(self, node):
        self.willing = set()
        node.term, node.leader, node.voted_for, node.votes = node.term + 1, None, node.me, {node.me}
        self.send(node, node.peers, "ask")
        self.wait(node)

    def handle_cast(self, message, node):
        kind, term, peer = message
        if term < node.term:
            self.send(node, [peer], "stale")
            return node
        if term > node.term:
            if node.leader == node.me:
                self.wait(node)
            node.term, node.leader, node.voted_for, node.votes = term, None, None, set()
        if kind == "ask" and node.voted_for in (None, peer):
            node.voted_for = peer
            self.send(node, [peer], "vote")
            self.wait(node)
        elif kind == "vote" and node.leader is None:
            node.votes.add(peer)
            if len(node.votes) >= 3:
                node.leader = node.me
                self.on_timeout(node)
        elif kind == "poll" and node.leader != node.me and time.monotonic() - self.heard > 0.3:
            self.send(node, [peer], "willing")
        elif kind == "willing" and self.willing and node.leader != node.me:
            self.willing.add(peer)
            if len(self.willing) >= 3:
                self.stand(node)
        elif kind == "beat":
            node.leader, self.heard, self.willing = peer, time.monotonic(), set()
            self.wait(node)
        return node


class DurableVoter(Voter):
    def init(self, me, peers, disk):
        node = super().init(me, peers)
        node.disk, self.outbox = disk, []
        vars(node).update(disk.load() or {})
        return node

    def send(self, node, peers, kind):
        self.outbox += [(peer, (kind, node.term, node.me)) for peer in peers]

    def commit(self, node):
        record = {"term": node.term, "voted_for": node.voted_for}
        if record != node.disk.load():
            node.disk.save(record)
        while self.outbox:
            cast(*self.outbox.pop(0))
        return node

    def handle_info(self, timer, node):
        return self.commit(super().handle_info(timer, node))

    def handle_cast(self, message, node):
        return self.commit(super().handle_cast(message, node))
