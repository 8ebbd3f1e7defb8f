# A candidate counts its own vote but does not record it, so it can vote again.
import enum


class Role(enum.Enum):
    FOLLOWER, CANDIDATE, LEADER = 1, 2, 3


@dataclass(frozen=True)
class Message:
    kind: str
    term: int
    sender: str


@dataclass
class Raft:
    me: str
    peers: list
    disk: object = None
    role: Role = Role.FOLLOWER
    term: int = 0
    vote: object = None
    leader: object = None
    ballots: list = field(default_factory=list)
    due: float = 0.0
    acks: dict = field(default_factory=dict)


class Voter(GenServer):
    def init(self, me, peers, disk=None):
        s = Raft(me, list(peers), disk)
        if disk is not None and (saved := disk.load()) is not None:
            s.term, s.vote = saved["term"], saved["vote"]
        self.postpone(s)
        send_after(self_(), "tick", 0.1)
        return s

    def handle_call(self, request, sender, s):
        return Reply((s.term, s.leader), s)

    def postpone(self, s):
        s.due = time.monotonic() + random.uniform(0.5, 1.0)

    def persist(self, s):
        if s.disk is not None:
            s.disk.save({"term": s.term, "vote": s.vote})

    def tell(self, s, kind, peers):
        for peer in peers:
            cast(peer, Message(kind, s.term, s.me))

    def handle_info(self, tick, s):
        send_after(self_(), "tick", 0.1 if s.role is Role.LEADER else random.uniform(0.04, 0.06))
        if s.role is Role.LEADER:
            self.tell(s, "heartbeat", s.peers)
        elif time.monotonic() >= s.due:
            s.term, s.role, s.leader = s.term + 1, Role.CANDIDATE, None
            s.vote, s.ballots = None, [s.me]; self.tell(s, "request", s.peers)
            self.postpone(s)
        return s

    def handle_cast(self, m, s):
        if m.term > s.term:
            s.term, s.role, s.vote, s.leader = m.term, Role.FOLLOWER, None, None
            self.persist(s)
        if m.term < s.term:
            return s
        if m.kind == "heartbeat":
            s.role, s.leader = Role.FOLLOWER, m.sender
            self.postpone(s)
        elif m.kind == "ack":
            s.acks[m.sender] = time.monotonic()
        elif m.kind == "request" and s.vote in (None, m.sender):
            s.vote = m.sender
            self.persist(s); self.tell(s, "grant", [m.sender])
            self.postpone(s)
        elif m.kind == "grant" and s.role is Role.CANDIDATE:
            s.ballots.append(m.sender)
            if len(set(s.ballots)) >= 3:
                s.role, s.leader, s.acks = Role.LEADER, s.me, dict.fromkeys(s.peers, time.monotonic())
                print(s.me, "leads term", s.term)
                self.tell(s, "heartbeat", s.peers)
        return s
