# A stack of children, stopped through monitors; stale exit signals are ignored.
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


async def rest_for_one(parent, children, max_restarts, max_seconds):
    trap_exit()
    stack = [(spawn(spec.start, *spec.args, link=True, name=spec.name), spec) for spec in children]
    expiries = []

    async def unwind(height):
        specs = []
        while len(stack) > height:
            pid, spec = stack.pop()
            await retire(pid, spec.shutdown)
            specs.insert(0, spec)
        return specs

    while (signal := await receive(lambda message: isinstance(message, ExitSignal))).pid != parent:
        for height, (pid, spec) in enumerate(stack):
            if pid == signal.pid and wanted(spec, signal.reason):
                expiries.append(time.monotonic() + max_seconds)
                if sum(expiry > time.monotonic() for expiry in expiries) > max_restarts:
                    await unwind(0)
                    raise Exit("shutdown")
                for spec in await unwind(height):
                    if spec.restart != "temporary":
                        stack.append((spawn(spec.start, *spec.args, link=True, name=spec.name), spec))
                break
    await unwind(0)
    raise Exit(signal.reason)
