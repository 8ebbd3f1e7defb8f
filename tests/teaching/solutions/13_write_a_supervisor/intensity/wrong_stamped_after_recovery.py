# Records a restart only when the recovery has finished, so a slow shutdown keeps it in the window too long.
async def rest_for_one(parent, children, max_restarts, max_seconds):
    trap_exit()
    pids = [spawn(c.start, *c.args, link=True, name=c.name) for c in children]
    history = []

    async def stop_from(first):
        for i in reversed(range(first, len(children))):
            pid, pids[i] = pids[i], None
            if pid is None:
                continue

            def exited(m, pid=pid):
                return isinstance(m, ExitSignal) and m.pid == pid

            exit_(pid, "shutdown")
            if isinstance(await receive(exited, timeout=children[i].shutdown), Timeout):
                exit_(pid, "kill")
                await receive(exited)

    while True:
        signal = await receive(lambda m: isinstance(m, ExitSignal))
        why = signal.reason
        if signal.pid == parent:
            await stop_from(0)
            raise Exit(why)
        index = pids.index(signal.pid)
        pids[index] = None
        clean = why in ("normal", "shutdown") or (type(why) is tuple and len(why) == 2 and why[0] == "shutdown")
        if children[index].restart == "temporary" or (children[index].restart == "transient" and clean):
            continue
        history = [at for at in history if time.monotonic() - at <= max_seconds]
        if len(history) >= max_restarts:
            await stop_from(0)
            raise Exit("shutdown")
        await stop_from(index)
        for i, c in enumerate(children):
            if i >= index and c.restart != "temporary":
                pids[i] = spawn(c.start, *c.args, link=True, name=c.name)
        history.append(time.monotonic())
