# Forwards the parent's reason to the children.
async def one_for_one(parent, children):
    trap_exit()
    running = {}
    for spec in children:
        running[spawn(spec.start, *spec.args, link=True, name=spec.name)] = spec
    while True:
        signal = await receive(lambda message: isinstance(message, ExitSignal))
        if signal.pid == parent:
            for pid in running:
                exit_(pid, signal.reason)
            raise Exit(signal.reason)
        if signal.pid in running:
            spec = running.pop(signal.pid)
            running[spawn(spec.start, *spec.args, link=True, name=spec.name)] = spec
