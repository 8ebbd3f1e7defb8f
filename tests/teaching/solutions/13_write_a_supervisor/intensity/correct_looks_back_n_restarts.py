# Compares each restart with the one max_restarts earlier, and ignores the signals of pids that it has replaced.
def launch(spec):
    return spawn(spec.start, *spec.args, link=True, name=spec.name)


def comes_back(spec, reason):
    match spec.restart, reason:
        case ("temporary", _) | ("transient", "normal" | "shutdown" | tuple(("shutdown", _))):
            return False
    return True


async def halt(pid, spec):
    ref = monitor(pid)

    def is_down(message):
        return isinstance(message, Down) and message.ref == ref

    exit_(pid, "shutdown")
    if isinstance(await receive(is_down, timeout=spec.shutdown), Timeout):
        exit_(pid, "kill")
        await receive(is_down)


async def rest_for_one(parent, children, max_restarts, max_seconds):
    trap_exit()
    pids = [launch(spec) for spec in children]
    restarts = []

    async def halt_from(first):
        for index in reversed(range(first, len(pids))):
            if pids[index] is not None:
                await halt(pids[index], children[index])
                pids[index] = None

    while True:
        signal = await receive(lambda message: isinstance(message, ExitSignal))
        if signal.pid == parent:
            await halt_from(0)
            raise Exit(signal.reason)
        if signal.pid not in pids:
            continue
        failed = pids.index(signal.pid)
        pids[failed] = None
        if not comes_back(children[failed], signal.reason):
            continue
        restarts.append(time.monotonic())
        if len(restarts) > max_restarts and restarts[-1] - restarts[-1 - max_restarts] <= max_seconds:
            await halt_from(0)
            raise Exit("shutdown")
        await halt_from(failed)
        for index in range(failed, len(children)):
            if children[index].restart != "temporary":
                pids[index] = launch(children[index])
