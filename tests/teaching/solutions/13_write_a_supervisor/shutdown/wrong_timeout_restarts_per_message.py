# Reads every message while it waits for a child, and starts the full timeout again after each one.
# mistake: overdue
def is_clean(reason):
    return reason in ("normal", "shutdown") or (isinstance(reason, tuple) and len(reason) == 2 and reason[0] == "shutdown")


async def graceful(parent, children):
    trap_exit()
    pids = [spawn(spec.start, *spec.args, link=True, name=spec.name) for spec in children]
    while True:
        signal = await receive(lambda message: isinstance(message, ExitSignal))
        if signal.pid == parent:
            break
        index = pids.index(signal.pid)
        spec = children[index]
        again = spec.restart == "permanent" or (spec.restart == "transient" and not is_clean(signal.reason))
        pids[index] = spawn(spec.start, *spec.args, link=True, name=spec.name) if again else None
    for index in reversed(range(len(children))):
        if pids[index] is not None:
            exit_(pids[index], "shutdown")
        while pids[index] is not None:
            message = await receive(timeout=children[index].shutdown)
            if isinstance(message, Timeout):
                exit_(pids[index], "kill")
            elif isinstance(message, ExitSignal) and message.pid in pids:
                pids[pids.index(message.pid)] = None
    raise Exit(signal.reason)
