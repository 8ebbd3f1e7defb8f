# Keeps the printed lines in the state, and rewrites the file at each sale.
from pathlib import Path


class TravellingHall(GenServer):
    def init(self, name):
        return {"lines": [], "paper": str(name)}

    def handle_call(self, request, sender, state):
        ticket = f"seat {len(state['lines']) + 1}"
        lines = [*state["lines"], ticket]
        Path(state["paper"]).write_text("\n".join(lines) + "\n")
        return Reply(ticket, {**state, "lines": lines})
