# Sees nothing to convert in a hall that has sold no seats, and leaves it in the old shape.
class FixedHall(GenServer):
    version = 2

    def init(self):
        return {"sold": 0, "seats": {}}

    def code_change(self, old_version, state):
        if not state or old_version == 2:
            return state
        return {"sold": len(state), "seats": {customer: [seat] for customer, seat in state.items()}}

    def handle_call(self, request, sender, state):
        match request:
            case ("buy", customer):
                seat = state["sold"] + 1
                seats = state["seats"] | {customer: [*state["seats"].get(customer, []), seat]}
                return Reply(seat, {"sold": seat, "seats": seats})
            case ("seats", customer):
                return Reply(state["seats"].get(customer, []), state)
