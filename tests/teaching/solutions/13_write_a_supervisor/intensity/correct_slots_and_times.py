# One slot for each child, and a list of restart times.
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


async def rest_for_one(parent, children, max_restarts, max_seconds):
    trap_exit()
    pids = [launch(spec) for spec in children]
    restarts = []

    async def halt_from(first):
        for index in reversed(range(first, len(children))):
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
        if not must_restart(children[failed], signal.reason):
            continue
        now = time.monotonic()
        restarts = [then for then in restarts if now - then <= max_seconds] + [now]
        if len(restarts) > max_restarts:
            await halt_from(0)
            raise Exit("shutdown")
        await halt_from(failed + 1)
        for index in range(failed, len(children)):
            if children[index].restart != "temporary":
                pids[index] = launch(children[index])
