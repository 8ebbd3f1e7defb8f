# Keeps pids in a list parallel to the specs, and signals all children in a finally block.
async def one_for_one(parent, children):
    trap_exit()
    pids = [spawn(spec.start, *spec.args, link=True, name=spec.name) for spec in children]
    try:
        while True:
            signal = await receive(lambda message: isinstance(message, ExitSignal))
            if signal.pid == parent:
                raise Exit(signal.reason)
            if signal.pid in pids:
                index = pids.index(signal.pid)
                spec = children[index]
                pids[index] = spawn(spec.start, *spec.args, link=True, name=spec.name)
    finally:
        for pid in pids:
            exit_(pid, "shutdown")
