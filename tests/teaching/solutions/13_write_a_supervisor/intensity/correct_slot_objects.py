# One object per child, and a deque of the most recent restart times.
from collections import deque


class Slot:
    def __init__(self, spec):
        self.spec, self.pid = spec, None

    def start(self):
        self.pid = spawn(self.spec.start, *self.spec.args, link=True, name=self.spec.name)

    def exited(self, message):
        return isinstance(message, ExitSignal) and message.pid == self.pid

    async def stop(self):
        if self.pid is not None:
            exit_(self.pid, "shutdown")
            if not self.exited(await receive(self.exited, timeout=self.spec.shutdown)):
                exit_(self.pid, "kill")
                await receive(self.exited)
            self.pid = None

    def wants_restart(self, why):
        if self.spec.restart != "transient":
            return self.spec.restart == "permanent"
        detailed = isinstance(why, tuple) and len(why) == 2 and why[0] == "shutdown"
        return not (detailed or why == "normal" or why == "shutdown")


async def rest_for_one(parent, children, max_restarts, max_seconds):
    trap_exit()
    slots = [Slot(spec) for spec in children]
    recent = deque(maxlen=max_restarts + 1)
    for slot in slots:
        slot.start()
    while True:
        signal = await receive(lambda message: isinstance(message, ExitSignal))
        if signal.pid == parent:
            reason = signal.reason
            break
        failed = next((slot for slot in slots if slot.exited(signal)), None)
        if failed is None:
            continue
        failed.pid = None
        if not failed.wants_restart(signal.reason):
            continue
        recent.append(time.monotonic())
        if len(recent) > max_restarts and recent[-1] - recent[0] <= max_seconds:
            reason = "shutdown"
            break
        rest = slots[slots.index(failed) :]
        for slot in reversed(rest):
            await slot.stop()
        for slot in rest:
            if slot.spec.restart != "temporary":
                slot.start()
    for slot in reversed(slots):
        await slot.stop()
    raise Exit(reason)
