# The state is a dictionary, changed in place.
class Counter(GenServer):
    def init(self, start=0):
        return {"n": start}

    def handle_call(self, request, sender, state):
        match request:
            case "value":
                return Reply(state["n"], state)
            case "increment":
                state["n"] += 1
                return Reply(state["n"], state)
