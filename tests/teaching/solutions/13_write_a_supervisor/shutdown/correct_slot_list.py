# One slot for each child, and a selective receive.
def launch(spec):
    return spawn(spec.start, *spec.args, link=True, name=spec.name)


def must_restart(spec, reason):
    clean = reason in ("normal", "shutdown") or (isinstance(reason, tuple) and len(reason) == 2 and reason[0] == "shutdown")
    return spec.restart == "permanent" or (spec.restart == "transient" and not clean)


async def halt(pid, spec):
    def its_exit(message):
        return isinstance(message, ExitSignal) and message.pid == pid

    exit_(pid, "shutdown")
    if isinstance(await receive(its_exit, timeout=spec.shutdown), Timeout):
        exit_(pid, "kill")
        await receive(its_exit)


async def graceful(parent, children):
    trap_exit()
    pids = [launch(spec) for spec in children]
    while True:
        signal = await receive(lambda message: isinstance(message, ExitSignal))
        if signal.pid == parent:
            for pid, spec in reversed(list(zip(pids, children))):
                if pid is not None:
                    await halt(pid, spec)
            raise Exit(signal.reason)
        if signal.pid in pids:
            index = pids.index(signal.pid)
            pids[index] = launch(children[index]) if must_restart(children[index], signal.reason) else None
