# Prints on a timer, which a migration drops.
from superlearner.otp import self_, send_after


class TravellingHall(GenServer):
    def init(self, name):
        return {"sold": 0, "paper": name}

    def handle_info(self, seat, state):
        with open(state["paper"], "a") as paper:
            print("seat", seat, file=paper)
        return state

    def handle_call(self, request, sender, state):
        seat = state["sold"] + 1
        send_after(self_(), seat, 0.01)
        return Reply(f"seat {seat}", {**state, "sold": seat})
