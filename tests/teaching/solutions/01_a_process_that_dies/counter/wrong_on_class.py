# Keeps the count in the class, so it outlives the process.
class Counter(GenServer):
    n = 0

    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        match request:
            case "value":
                return Reply(Counter.n, state)
            case "increment":
                Counter.n += 1
                return Reply(Counter.n, Counter.n)
