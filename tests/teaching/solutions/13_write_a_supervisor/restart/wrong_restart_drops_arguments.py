# Passes a child's arguments at its first start, but not when it restarts.
async def one_for_one(parent, children):
    trap_exit()
    running = {spawn(spec.start, *spec.args, link=True, name=spec.name): spec for spec in children}
    while True:
        signal = await receive(lambda message: isinstance(message, ExitSignal))
        if signal.pid == parent:
            raise Exit(signal.reason)
        spec = running.pop(signal.pid)
        running[spawn(spec.start, link=True, name=spec.name)] = spec
