# Monitors report the exits; a finally block stops the children.
async def one_for_one(parent, children):
    trap_exit()

    def start(spec):
        pid = spawn(spec.start, *spec.args, link=True, name=spec.name)
        monitor(pid)
        return pid

    pids = [start(spec) for spec in children]
    try:
        while True:
            message = await receive()
            if isinstance(message, Down):
                index = pids.index(message.pid)
                pids[index] = start(children[index])
            elif isinstance(message, ExitSignal) and message.pid == parent:
                raise Exit(message.reason)
    finally:
        for pid in reversed(pids):
            exit_(pid, "shutdown")
