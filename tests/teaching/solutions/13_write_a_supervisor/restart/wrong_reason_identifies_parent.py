# Recognises the parent's signal by its reason as well, so a child that exits with "shutdown" stops everything.
async def one_for_one(parent, children):
    trap_exit()
    running = {spawn(c.start, *c.args, link=True, name=c.name): c for c in children}
    while True:
        signal = await receive(lambda m: isinstance(m, ExitSignal))
        if signal.pid == parent or signal.reason == "shutdown":
            raise Exit(signal.reason)
        c = running.pop(signal.pid)
        running[spawn(c.start, *c.args, link=True, name=c.name)] = c
