# A polling loop that starts whatever is missing, and waits for each child when it exits.
async def one_for_one(parent, children):
    trap_exit()
    pids = {}
    while True:
        for spec in children:
            if spec.name not in pids:
                pids[spec.name] = spawn(spec.start, *spec.args, link=True, name=spec.name)
        message = await receive(timeout=0.5)
        if not isinstance(message, ExitSignal):
            continue
        if message.pid == parent:
            break
        pids = {name: pid for name, pid in pids.items() if pid != message.pid}
    for pid in pids.values():
        exit_(pid, "shutdown")
        await receive(lambda m: isinstance(m, ExitSignal) and m.pid == pid)
    raise Exit(message.reason)
