# Keeps a counter and an index, and updates them in place.
class FixedHall(GenServer):
    version = 2

    def init(self):
        return {"sold": 0, "seats": {}}

    def code_change(self, old_version, state):
        if old_version == 2:
            return state
        return {"sold": len(state), "seats": {customer: [seat] for customer, seat in state.items()}}

    def handle_call(self, request, sender, state):
        match request:
            case ("buy", customer):
                state["sold"] += 1
                state["seats"].setdefault(customer, []).append(state["sold"])
                return Reply(state["sold"], state)
            case ("seats", customer):
                return Reply(list(state["seats"].get(customer, [])), state)
