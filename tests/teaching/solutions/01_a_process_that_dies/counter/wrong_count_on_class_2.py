# Keeps the count in a class attribute, so it survives a restart of the process.
# mistake: outlives
class Counter(GenServer):
    count = 0

    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        match request:
            case "value":
                return Reply(Counter.count, state)
            case "increment":
                Counter.count += 1
                return Reply(Counter.count, Counter.count)
