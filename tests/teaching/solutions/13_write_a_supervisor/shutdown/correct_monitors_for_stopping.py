# Keeps pids by position, and waits for a stopping child through a monitor.
async def graceful(parent, children):
    def launch(spec):
        return spawn(spec.start, *spec.args, link=True, name=spec.name)

    trap_exit()
    pids = [launch(spec) for spec in children]
    while True:
        match await receive():
            case ExitSignal(pid=pid, reason=reason) if pid == parent:
                break
            case ExitSignal(pid=pid, reason=reason) if pid in pids:
                index = pids.index(pid)
                match children[index].restart, reason:
                    case ("temporary", _) | ("transient", "normal" | "shutdown" | tuple(("shutdown", _))):
                        pids[index] = None
                    case _:
                        pids[index] = launch(children[index])

    for spec, pid in reversed(list(zip(children, pids))):
        if pid is None:
            continue
        ref = monitor(pid)

        def is_down(message, ref=ref):
            return isinstance(message, Down) and message.ref == ref

        exit_(pid, "shutdown")
        if isinstance(await receive(is_down, timeout=spec.shutdown), Timeout):
            exit_(pid, "kill")
            await receive(is_down)
    raise Exit(reason)
