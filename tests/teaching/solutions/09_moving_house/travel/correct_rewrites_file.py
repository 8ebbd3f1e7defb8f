# Keeps the tickets and a Path in its state, and rewrites the whole file at each sale.
from pathlib import Path


class TravellingHall(GenServer):
    def init(self, name):
        return {"tickets": [], "paper": Path(name)}

    def handle_call(self, request, sender, state):
        tickets = [*state["tickets"], f"seat {len(state['tickets']) + 1}"]
        state["paper"].write_text("".join(f"{ticket}\n" for ticket in tickets))
        return Reply(tickets[-1], {**state, "tickets": tickets})
