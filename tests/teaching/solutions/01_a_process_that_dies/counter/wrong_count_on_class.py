# Keeps the count in a class attribute, so a restarted counter does not start from zero.
class Counter(GenServer):
    increments = 0

    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        match request:
            case "value":
                return Reply(state + Counter.increments, state)
            case "increment":
                Counter.increments += 1
                return Reply(state + Counter.increments, state)
