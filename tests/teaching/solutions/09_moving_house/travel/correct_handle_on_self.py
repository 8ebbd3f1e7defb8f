# Each instance opens its own handle, outside the state.
class TravellingHall(GenServer):
    def init(self, name):
        self.paper = open(name, "a")
        return {"sold": 0}

    def terminate(self, reason, state):
        self.paper.close()

    def handle_call(self, request, sender, state):
        seat = state["sold"] + 1
        print("seat", seat, file=self.paper, flush=True)
        return Reply(f"seat {seat}", {**state, "sold": seat})
