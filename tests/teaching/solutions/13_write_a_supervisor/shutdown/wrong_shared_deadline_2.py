# Measures every child's timeout from the start of the shutdown, so later children get less time.
async def graceful(parent, children):
    trap_exit()
    pids = {c.name: spawn(c.start, *c.args, link=True, name=c.name) for c in children}
    while True:
        signal = await receive(lambda m: isinstance(m, ExitSignal))
        if signal.pid == parent:
            break
        for c in children:
            if pids.get(c.name) == signal.pid:
                why = signal.reason
                clean = why in ("normal", "shutdown") or (type(why) is tuple and len(why) == 2 and why[0] == "shutdown")
                del pids[c.name]
                if c.restart == "permanent" or (c.restart == "transient" and not clean):
                    pids[c.name] = spawn(c.start, *c.args, link=True, name=c.name)
    began = time.monotonic()
    for c in reversed(children):
        if pid := pids.get(c.name):

            def exited(m, pid=pid):
                return isinstance(m, ExitSignal) and m.pid == pid

            exit_(pid, "shutdown")
            left = max(0, began + c.shutdown - time.monotonic())
            if isinstance(await receive(exited, timeout=left), Timeout):
                exit_(pid, "kill")
                await receive(exited)
    raise Exit(signal.reason)
