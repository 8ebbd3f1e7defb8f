# The state holds an open file.
class TravellingHall(GenServer):
    def init(self, name):
        return {"sold": 0, "paper": open(name, "a")}

    def handle_call(self, request, sender, state):
        seat = state["sold"] + 1
        print("seat", seat, file=state["paper"], flush=True)
        return Reply(f"seat {seat}", {**state, "sold": seat})
