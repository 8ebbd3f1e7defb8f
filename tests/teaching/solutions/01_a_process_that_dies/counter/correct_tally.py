# The state is a tuple of marks.
class Counter(GenServer):
    def init(self, start=0):
        return ("|",) * start

    def handle_call(self, request, sender, state):
        match request:
            case "value":
                return Reply(len(state), state)
            case "increment":
                return Reply(len(state) + 1, (*state, "|"))
