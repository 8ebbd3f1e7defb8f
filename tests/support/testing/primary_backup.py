"""A register on a primary and a backup, which a view service appoints, with three mistakes that can be switched on."""

import asyncio

from superlearner.errors import CallTimeout
from superlearner.otp import GenServer, Reply, call, cast, self_, send_after
from superlearner.testing import Network, Register

BUGS = {
    "local_read": "the primary answers a read without asking its backup",
    "unready_backup": "the view service promotes a backup that may not have the state yet",
    "table_not_copied": "the backup does not get the table of finished requests",
}
PING = 0.1
#: A server is dead after this many ticks without a ping.
DEAD = 4
NO_VIEW = (0, None, None)


class ViewService(GenServer):
    """A view is (number, primary, backup). A server is (name, start), so one that has restarted is a new server."""

    BUG = None

    def init(self, me, peers, disk):
        self.disk = disk
        send_after(self_(), "tick", PING)
        view, acked = disk.load() or (NO_VIEW, False)
        return {"view": view, "acked": acked, "silent": {one: 0 for one in view[1:] if one}}

    def handle_cast(self, ping, state):
        server, ready = ping
        state["silent"][server] = 0
        if (ready, server) == state["view"][:2] and not state["acked"]:
            state["acked"] = True
            self.disk.save((state["view"], True))
        cast(server[0], state["view"])
        return state

    def handle_info(self, tick, state):
        send_after(self_(), "tick", PING)
        state["silent"] = {one: ticks + 1 for one, ticks in state["silent"].items() if ticks < DEAD}
        number, primary, backup = state["view"]
        alive = sorted(state["silent"])
        if primary is None and alive:
            primary = alive[0]
        elif primary not in alive and backup in alive and (state["acked"] or self.BUG == "unready_backup"):
            primary, backup = backup, None
        if primary in alive and backup not in alive:
            backup = next((one for one in alive if one[0] != primary[0]), None)
        if (primary, backup) != state["view"][1:]:
            state.update(view=(number + 1, primary, backup), acked=False)
            self.disk.save((state["view"], False))
        return state

    def handle_call(self, request, sender, state):
        return Reply(state["view"], state)


class Server(GenServer):
    BUG = None

    def init(self, me, peers, disk):
        start = (disk.load() or 0) + 1
        disk.save(start)
        send_after(self_(), "tick", PING)
        return {"me": (me, start), "view": NO_VIEW, "ready": 0, "version": (0, 0), "value": None, "done": {}}

    async def handle_info(self, tick, state):
        send_after(self_(), "tick", PING)
        number, primary, _ = state["view"]
        if primary == state["me"] and state["ready"] < number:
            await self.copy(state)
        cast("views", (state["me"], state["ready"]))
        return state

    def handle_cast(self, view, state):
        if view[0] > state["view"][0]:
            state["view"] = view
        return state

    async def copy(self, state):
        """Give the backup the whole state; return whether it still accepts this primary."""
        number, _, backup = state["view"]
        state["version"] = number, state["version"][1] + 1
        done = {} if self.BUG == "table_not_copied" else state["done"]
        request = "copy", state["view"], state["version"], state["value"], done
        try:
            accepted = backup is None or await call(backup[0], request, timeout=0.2)
        except CallTimeout:
            return False
        if accepted:
            state["ready"] = number
        return accepted

    async def handle_call(self, request, sender, state):
        match request:
            case "copy", view, version, value, done:
                if view[2] != state["me"] or view[0] < state["view"][0]:
                    return Reply(False, state)
                self.handle_cast(view, state)
                if version > state["version"]:
                    state.update(version=version, value=value, done=done)
                return Reply(True, state)
            case _ if state["view"][1] != state["me"]:
                return Reply(("no",), state)
            case ("read",) if self.BUG == "local_read":
                return Reply(("ok", state["value"]), state)
            case "write", client, number, value if number > state["done"].get(client, 0):
                state["value"] = value
                state["done"][client] = number
        return Reply(("ok", state["value"]) if await self.copy(state) else ("no",), state)


class Client:
    def __init__(self, name, members):
        self.name = name
        self.writes = 0
        self.primary = None

    async def ask(self, request):
        for _ in range(8):
            try:
                self.primary = self.primary or (await call("views", "view", timeout=0.3))[1]
                if self.primary and (answer := await call(self.primary[0], request, timeout=0.5))[0] == "ok":
                    return answer[1]
            except CallTimeout:
                pass
            self.primary = None
            await asyncio.sleep(PING)
        raise TimeoutError

    async def read(self):
        return await self.ask(("read",))

    async def write(self, value):
        self.writes += 1
        await self.ask(("write", self.name, self.writes, value))


def network(bug=None):
    views = type("ViewService", (ViewService,), {"BUG": bug})
    server = type("Server", (Server,), {"BUG": bug})
    return Network(
        {"views": views, "alpha": server, "beta": server, "gamma": server},
        disk=True,
        clients={"ann": Client, "bob": Client},
        workload=lambda random, number: ("write", number) if random.random() < 0.5 else ("read",),
        model=Register(),
    )
