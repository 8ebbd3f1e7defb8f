# Finishes with a shutdown reason; the jobs are in reverse order.
class Job(GenServer):
    def init(self):
        return "at work"

    def handle_call(self, request, sender, state):
        if request == "finish":
            return Stop(("shutdown", "done"), reply="finished", state=state)
        return Reply(state, state)


def evening():
    return supervisor([child(Job, id="gong", name="gong", restart="temporary"), child(Job, id="receipt", name="receipt", restart="transient"), child(Job, id="till", name="till", restart="permanent")])
