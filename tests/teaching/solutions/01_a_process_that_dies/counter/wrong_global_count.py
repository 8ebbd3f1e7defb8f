# Counts in a global variable, which a restarted counter inherits.
count = 0


class Counter(GenServer):
    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        global count
        match request:
            case "value":
                return Reply(state, state)
            case "increment":
                count += 1
                return Reply(count, count)
