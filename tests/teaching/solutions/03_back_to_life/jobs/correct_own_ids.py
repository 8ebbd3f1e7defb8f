# Ids differ from names, and the till uses the default restart type.
class Job(GenServer):
    def init(self):
        return "at work"

    def handle_call(self, request, sender, state):
        if request == "finish":
            return Stop("shutdown", reply="finished", state=state)
        return Reply(state, state)


def evening():
    till = child(Job, id="first", name="till")
    receipt = child(Job, id="second", name="receipt", restart="transient")
    return supervisor([till, receipt, child(Job, id="third", name="gong", restart="temporary")], max_restarts=10)
