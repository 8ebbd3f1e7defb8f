# A helper class holds the children, and a bounded deque holds the last restart times.
from collections import deque


class Family:
    def __init__(self, specs):
        self.specs, self.pids = specs, [None] * len(specs)

    def start(self, index):
        spec = self.specs[index]
        self.pids[index] = spawn(spec.start, *spec.args, link=True, name=spec.name)

    async def stop_from(self, first):
        for index in range(len(self.specs) - 1, first - 1, -1):
            pid, self.pids[index] = self.pids[index], None
            if pid is None:
                continue

            def exited(message):
                return isinstance(message, ExitSignal) and message.pid == pid

            exit_(pid, "shutdown")
            if isinstance(await receive(exited, timeout=self.specs[index].shutdown), Timeout):
                exit_(pid, "kill")
                await receive(exited)


def wants_restart(spec, reason):
    clean = reason in ("normal", "shutdown") or (type(reason) is tuple and len(reason) == 2 and reason[0] == "shutdown")
    return {"permanent": True, "transient": not clean, "temporary": False}[spec.restart]


async def rest_for_one(parent, children, max_restarts, max_seconds):
    trap_exit()
    family, times = Family(children), deque(maxlen=max_restarts + 1)
    for index in range(len(children)):
        family.start(index)
    while True:
        signal = await receive(lambda message: isinstance(message, ExitSignal))
        if signal.pid == parent:
            await family.stop_from(0)
            raise Exit(signal.reason)
        if signal.pid not in family.pids:
            continue
        failed = family.pids.index(signal.pid)
        family.pids[failed] = None
        if not wants_restart(children[failed], signal.reason):
            continue
        times.append(time.monotonic())
        if len(times) > max_restarts and times[-1] - times[0] <= max_seconds:
            await family.stop_from(0)
            raise Exit("shutdown")
        await family.stop_from(failed)
        for index in range(failed, len(children)):
            if children[index].restart != "temporary":
                family.start(index)
