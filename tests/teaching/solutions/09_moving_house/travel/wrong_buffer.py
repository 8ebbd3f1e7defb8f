# Prints to a buffer in the state instead of the file.
import io


class TravellingHall(GenServer):
    def init(self, name):
        return {"sold": 0, "paper": io.StringIO()}

    def handle_call(self, request, sender, state):
        seat = state["sold"] + 1
        print("seat", seat, file=state["paper"])
        return Reply(f"seat {seat}", {**state, "sold": seat})
