# Uses rest_for_one with the till last, so a paper jam also restarts the till.
class Job(GenServer):
    def init(self):
        return "at work"

    def handle_call(self, request, sender, state):
        match request:
            case "hello":
                return Reply(state, state)
            case "finish":
                return Stop("normal", reply="finished", state=state)


def evening():
    return supervisor(
        [
            child(Job, id="gong", name="gong", restart="temporary"),
            child(Job, id="receipt", name="receipt", restart="transient"),
            child(Job, id="till", name="till", restart="permanent"),
        ],
        strategy="rest_for_one",
    )
