# A class that reads every signal while it waits, and keeps the others in a backlog.
def wanted(spec, reason):
    match spec.restart, reason:
        case ("temporary", _) | ("transient", "normal" | "shutdown" | tuple(("shutdown", _))):
            return False
    return True


class Tree:
    def __init__(self, children):
        self.children, self.live, self.backlog = children, {}, []

    def start(self, index):
        spec = self.children[index]
        self.live[spawn(spec.start, *spec.args, link=True, name=spec.name)] = index

    async def stop_after(self, first):
        for pid, index in sorted(self.live.items(), key=lambda item: -item[1]):
            if index <= first:
                break
            del self.live[pid]
            exit_(pid, "shutdown")
            deadline = time.monotonic() + self.children[index].shutdown
            while all(signal.pid != pid for signal in self.backlog):
                message = await receive(timeout=max(0, deadline - time.monotonic()))
                if isinstance(message, Timeout):
                    exit_(pid, "kill")
                    deadline += 60
                elif isinstance(message, ExitSignal):
                    self.backlog.append(message)


async def rest_for_one(parent, children, max_restarts, max_seconds):
    trap_exit()
    tree, times = Tree(children), []
    for index in range(len(children)):
        tree.start(index)
    while True:
        signal = tree.backlog.pop(0) if tree.backlog else await receive(lambda m: isinstance(m, ExitSignal))
        if signal.pid == parent:
            reason = signal.reason
            break
        index = tree.live.pop(signal.pid, None)
        if index is None or not wanted(children[index], signal.reason):
            continue
        times.append(time.monotonic())
        if len(times) > max_restarts and times[-1] - times[-1 - max_restarts] < max_seconds:
            reason = "shutdown"
            break
        await tree.stop_after(index)
        for later, spec in enumerate(children):
            if later >= index and spec.restart != "temporary":
                tree.start(later)
    await tree.stop_after(-1)
    raise Exit(reason)
