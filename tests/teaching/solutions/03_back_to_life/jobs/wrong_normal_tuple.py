# Assumes that ("normal", detail) is a clean exit, like ("shutdown", detail).
class Job(GenServer):
    def init(self):
        return "at work"

    def handle_call(self, request, sender, state):
        match request:
            case "hello":
                return Reply(state, state)
            case "finish":
                return Stop(("normal", "finished"), reply="finished", state=state)


def evening():
    types = {"till": "permanent", "receipt": "transient", "gong": "temporary"}
    return supervisor([child(Job, id=name, name=name, restart=kind) for name, kind in types.items()])
