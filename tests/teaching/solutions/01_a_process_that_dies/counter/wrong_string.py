# Replies with a string.
class Counter(GenServer):
    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        match request:
            case "value":
                return Reply(state, state)
            case "increment":
                return Reply(str(state + 1), state + 1)
