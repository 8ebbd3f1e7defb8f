# Records the time of a restart only after the children are back, so a slow shutdown keeps it in the window too long.
def wants_restart(spec, reason):
    clean = reason in ("normal", "shutdown") or (type(reason) is tuple and len(reason) == 2 and reason[0] == "shutdown")
    return spec.restart == "permanent" or (spec.restart == "transient" and not clean)


async def stop_tail(children, pids, first):
    for index in reversed(range(first, len(children))):
        pid, pids[index] = pids[index], None
        if pid is not None:
            exited = lambda message: isinstance(message, ExitSignal) and message.pid == pid
            exit_(pid, "shutdown")
            if isinstance(await receive(exited, timeout=children[index].shutdown), Timeout):
                exit_(pid, "kill")
                await receive(exited)


async def rest_for_one(parent, children, max_restarts, max_seconds):
    trap_exit()
    pids = [spawn(spec.start, *spec.args, link=True, name=spec.name) for spec in children]
    restarts = []
    while True:
        signal = await receive(lambda message: isinstance(message, ExitSignal))
        if signal.pid == parent:
            await stop_tail(children, pids, 0)
            raise Exit(signal.reason)
        failed = pids.index(signal.pid)
        pids[failed] = None
        if not wants_restart(children[failed], signal.reason):
            continue
        restarts = [at for at in restarts if time.monotonic() - at <= max_seconds]
        if len(restarts) >= max_restarts:
            await stop_tail(children, pids, 0)
            raise Exit("shutdown")
        await stop_tail(children, pids, failed)
        for index, spec in enumerate(children):
            if index >= failed and spec.restart != "temporary":
                pids[index] = spawn(spec.start, *spec.args, link=True, name=spec.name)
        restarts.append(time.monotonic())
