# Each job has its own supervisor.
class Job(GenServer):
    def init(self):
        return "at work"

    def handle_call(self, request, sender, state):
        if request == "finish":
            return Stop("normal", reply="finished", state=state)
        return Reply(state, state)


def evening():
    kinds = {"till": "permanent", "receipt": "transient", "gong": "temporary"}
    return supervisor([supervisor([child(Job, id=name, name=name, restart=kind)], id=f"{name}-boss") for name, kind in kinds.items()])
