# Waits for each child through a monitor, and leaves the exit signals in the mailbox.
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


async def graceful(parent, children):
    trap_exit()
    pids = [launch(spec) for spec in children]
    while True:
        signal = await receive(lambda message: isinstance(message, ExitSignal))
        if signal.pid == parent:
            break
        if signal.pid in pids:
            index = pids.index(signal.pid)
            pids[index] = launch(children[index]) if comes_back(children[index], signal.reason) else None
    for pid, spec in reversed(list(zip(pids, children))):
        if pid is not None:
            await halt(pid, spec)
    raise Exit(signal.reason)
