# Attaches a detail to "normal", which only "shutdown" allows, so the finished receipt restarts.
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
    return supervisor(
        [
            child(Job, id="till", name="till", restart="permanent"),
            child(Job, id="receipt", name="receipt", restart="transient"),
            child(Job, id="gong", name="gong", restart="temporary"),
        ]
    )
