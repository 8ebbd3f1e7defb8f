# Monitors a restarted child instead of linking to it, so that child outlives the supervisor.
async def one_for_one(parent, children):
    trap_exit()
    specs = {spawn(spec.start, *spec.args, link=True, name=spec.name): spec for spec in children}
    while True:
        match await receive():
            case ExitSignal(pid=pid, reason=reason) if pid == parent:
                raise Exit(reason)
            case ExitSignal(pid=pid) | Down(pid=pid) if pid in specs:
                spec = specs.pop(pid)
                replacement = spawn(spec.start, *spec.args, name=spec.name)
                monitor(replacement)
                specs[replacement] = spec
