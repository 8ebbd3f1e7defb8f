# Empties the mailbox after stopping the later children, and loses the exit of an earlier one.
async def rest_for_one(parent, children, max_restarts, max_seconds):
    trap_exit()
    pids = [spawn(c.start, *c.args, link=True, name=c.name) for c in children]
    history = []

    async def stop_from(first):
        for i in reversed(range(first, len(children))):
            pid, pids[i] = pids[i], None
            if pid is None:
                continue
            ref = monitor(pid)

            def down(m, ref=ref):
                return isinstance(m, Down) and m.ref == ref

            exit_(pid, "shutdown")
            if isinstance(await receive(down, timeout=children[i].shutdown), Timeout):
                exit_(pid, "kill")
                await receive(down)
        while not isinstance(await receive(lambda m: m.pid != parent, timeout=0), Timeout):
            pass

    while True:
        signal = await receive(lambda m: isinstance(m, ExitSignal))
        why = signal.reason
        if signal.pid == parent:
            await stop_from(0)
            raise Exit(why)
        if signal.pid not in pids:
            continue
        index = pids.index(signal.pid)
        pids[index] = None
        clean = why in ("normal", "shutdown") or (type(why) is tuple and len(why) == 2 and why[0] == "shutdown")
        if children[index].restart == "temporary" or (children[index].restart == "transient" and clean):
            continue
        now = time.monotonic()
        history = [at for at in history if now - at <= max_seconds] + [now]
        if len(history) > max_restarts:
            await stop_from(0)
            raise Exit("shutdown")
        await stop_from(index + 1)
        for i, c in enumerate(children):
            if i >= index and c.restart != "temporary":
                pids[i] = spawn(c.start, *c.args, link=True, name=c.name)
