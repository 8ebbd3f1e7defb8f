# init empties the file, also after a migration.
class TravellingHall(GenServer):
    def init(self, name):
        open(name, "w").close()
        return {"sold": 0, "paper": name}

    def handle_call(self, request, sender, state):
        seat = state["sold"] + 1
        with open(state["paper"], "a") as paper:
            print("seat", seat, file=paper)
        return Reply(f"seat {seat}", {**state, "sold": seat})
