# Rewrites the whole file at each sale.
from pathlib import Path


class TravellingHall(GenServer):
    def init(self, name):
        return {"sold": 0, "paper": Path(name)}

    def handle_call(self, request, sender, state):
        seat = state["sold"] + 1
        state["paper"].write_text("".join(f"seat {n}\n" for n in range(1, seat + 1)))
        return Reply(f"seat {seat}", {**state, "sold": seat})
