# Keeps the count in self, where no checkpoint sees it.
class Counter(GenServer):
    def init(self, start=0):
        self.n = start
        return start

    def handle_call(self, request, sender, state):
        match request:
            case "value":
                return Reply(self.n, state)
            case "increment":
                self.n += 1
                return Reply(self.n, state)
