"""A register by chain replication, with three mistakes that can be switched on.

As in the original protocol, servers are fail-stop, and the master detects that without error: messages are never late
or lost, and timers are punctual.
"""

from superlearner.errors import CallTimeout
from superlearner.otp import GenServer, NoReply, Reply, call, cast, reply, self_, send_after
from superlearner.testing import Network, Register

BUGS = {
    "head_reads": "the head answers reads, with writes that the tail does not have yet",
    "early_reply": "the head acknowledges a write once it has passed it on",
    "no_resend": "a server does not send its unacknowledged writes to its new successor",
}
SERVERS = ("alpha", "beta", "gamma", "delta")
PING = 0.1
#: A server is dead after this many ticks without a ping.
DEAD = 3


class Master(GenServer):
    def init(self):
        send_after(self_(), "tick", PING)
        return dict.fromkeys(SERVERS, 0)

    def handle_cast(self, server, silent):
        return silent | {server: 0}

    def handle_info(self, tick, silent):
        send_after(self_(), "tick", PING)
        alive = {server: ticks + 1 for server, ticks in silent.items() if ticks < DEAD}
        if len(alive) < len(silent):
            for server in alive:
                cast(server, ("chain", list(alive)))
        return alive


class Server(GenServer):
    BUG = None

    def init(self, me, peers):
        self.me = me
        #: At the head: the callers of the writes that are not acknowledged yet, by their place in the log.
        self.callers = {}
        send_after(self_(), "tick", PING)
        return {"chain": list(SERVERS), "log": [], "acked": 0}

    def handle_info(self, tick, state):
        send_after(self_(), "tick", PING)
        cast("master", self.me)
        return state

    def handle_call(self, request, sender, state):
        chain, log = state["chain"], state["log"]
        match request:
            case ("read",) if self.me == chain[0 if self.BUG == "head_reads" else -1]:
                return Reply(("ok", log[-1] if log else None), state)
            case "write", value if self.me == chain[0]:
                log.append(value)
                if self.BUG != "early_reply":
                    self.callers[len(log)] = sender
                self.pass_on(state, len(log) - 1)
                return Reply(("ok", None), state) if self.BUG == "early_reply" else NoReply(state)
        return Reply(("no", None), state)

    def handle_cast(self, message, state):
        log = state["log"]
        match message:
            case "chain", chain:
                state["chain"] = chain
                if self.BUG != "no_resend" or self.me == chain[-1]:
                    self.pass_on(state, state["acked"])
                self.acknowledge(state, state["acked"])
            case "writes", start, values if start <= len(log) < start + len(values):
                known = len(log)
                log[start:] = values
                self.pass_on(state, known)
            case "acked", count if count > state["acked"]:
                self.acknowledge(state, count)
        return state

    def pass_on(self, state, start):
        chain, log = state["chain"], state["log"]
        if self.me == chain[-1]:
            self.acknowledge(state, len(log))
        elif log[start:]:
            cast(chain[chain.index(self.me) + 1], ("writes", start, log[start:]))

    def acknowledge(self, state, count):
        state["acked"] = count
        if place := state["chain"].index(self.me):
            cast(state["chain"][place - 1], ("acked", count))
        for number in [number for number in self.callers if number <= count]:
            reply(self.callers.pop(number), ("ok", None))


class Client:
    def __init__(self, name, members):
        self.servers = list(SERVERS)

    async def ask(self, request):
        """Find the server for a request. A write that times out may have taken effect, so it is not repeated."""
        for server in list(self.servers):
            try:
                answer, value = await call(server, request, timeout=0.3)
            except CallTimeout:
                self.servers.remove(server)
                self.servers.append(server)
                raise
            if answer == "ok":
                return value
        raise TimeoutError

    async def read(self):
        return await self.ask(("read",))

    async def write(self, value):
        await self.ask(("write", value))


def logs_converge(run):
    """Without its master, a chain cannot be repaired."""
    states = run.states
    logs = {tuple(state["log"]) for name, state in states.items() if name != "master"}
    assert len(logs) == 1 or "master" not in states, "the servers' logs differ"


def network(bug=None):
    server = type("Server", (Server,), {"BUG": bug})
    return Network(
        {"master": Master} | dict.fromkeys(SERVERS, server),
        clients={"ann": Client, "bob": Client},
        workload=lambda random, number: ("write", number) if random.random() < 0.5 else ("read",),
        model=Register(),
        eventually=[logs_converge],
        deadline=2,
        faults=["kill"],
    )
