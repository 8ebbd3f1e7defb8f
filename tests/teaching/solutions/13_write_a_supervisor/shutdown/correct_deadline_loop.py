# Reads every signal while it waits, with a deadline, and notes who has exited.
def wanted(spec, reason):
    match spec.restart, reason:
        case ("temporary", _) | ("transient", "normal" | "shutdown" | tuple(("shutdown", _))):
            return False
    return True


async def graceful(parent, children):
    trap_exit()
    live = {spawn(spec.start, *spec.args, link=True, name=spec.name): spec for spec in children}
    while True:
        signal = await receive()
        if not isinstance(signal, ExitSignal):
            continue
        if signal.pid == parent:
            break
        spec = live.pop(signal.pid, None)
        if spec and wanted(spec, signal.reason):
            live[spawn(spec.start, *spec.args, link=True, name=spec.name)] = spec
    while live:
        pid = max(live, key=lambda pid: children.index(live[pid]))
        exit_(pid, "shutdown")
        deadline = time.monotonic() + live[pid].shutdown
        while pid in live:
            message = await receive(timeout=None if deadline is None else max(0, deadline - time.monotonic()))
            if isinstance(message, Timeout):
                exit_(pid, "kill")
                deadline = None
            elif isinstance(message, ExitSignal):
                live.pop(message.pid, None)
    raise Exit(signal.reason)
