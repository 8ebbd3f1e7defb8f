# Keeps one slot per child, and waits for a stopping child with a monitor.
def is_clean(reason):
    if isinstance(reason, tuple):
        return len(reason) == 2 and reason[0] == "shutdown"
    return reason in ("normal", "shutdown")


async def graceful(parent, children):
    trap_exit()
    pids = [spawn(spec.start, *spec.args, link=True, name=spec.name) for spec in children]
    while True:
        message = await receive()
        if not isinstance(message, ExitSignal):
            continue
        if message.pid == parent:
            break
        if message.pid in pids:
            index = pids.index(message.pid)
            spec = children[index]
            again = spec.restart == "permanent" or (spec.restart == "transient" and not is_clean(message.reason))
            pids[index] = spawn(spec.start, *spec.args, link=True, name=spec.name) if again else None
    for spec, pid in reversed(list(zip(children, pids))):
        if pid is None:
            continue
        ref = monitor(pid)

        def gone(other):
            return isinstance(other, Down) and other.ref == ref

        exit_(pid, "shutdown")
        if isinstance(await receive(gone, timeout=spec.shutdown), Timeout):
            exit_(pid, "kill")
            await receive(gone)
    raise Exit(message.reason)
