# Waits on a monitor, while a helper process kills the child when its time is up.
def wanted(spec, reason):
    match spec.restart, reason:
        case ("temporary", _) | ("transient", "normal" | "shutdown" | tuple(("shutdown", _))):
            return False
    return True


async def assassin(pid, seconds):
    await receive(timeout=seconds)
    exit_(pid, "kill")


async def retire(pid, seconds):
    monitor(pid)
    exit_(pid, "shutdown")
    timer = spawn(assassin, pid, seconds)
    await receive(lambda message: isinstance(message, Down) and message.pid == pid)
    exit_(timer, "kill")


async def graceful(parent, children):
    trap_exit()
    pids = {spec.name: spawn(spec.start, *spec.args, link=True, name=spec.name) for spec in children}
    while (signal := await receive(lambda message: isinstance(message, ExitSignal))).pid != parent:
        for spec in children:
            if pids[spec.name] == signal.pid and wanted(spec, signal.reason):
                pids[spec.name] = spawn(spec.start, *spec.args, link=True, name=spec.name)
    for spec in children[::-1]:
        await retire(pids[spec.name], spec.shutdown)
    raise Exit(signal.reason)
