# Moves the addition above the match, so reading the value also stores an increment.
class Counter(GenServer):
    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        new_state = state + 1
        match request:
            case "value":
                return Reply(state, new_state)
            case "increment":
                return Reply(new_state, new_state)
