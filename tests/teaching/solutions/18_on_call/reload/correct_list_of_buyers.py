# Keeps one list of buyers in seat order, and recognises the old state by its type.
class FixedHall(GenServer):
    version = 2

    def init(self):
        return []

    def code_change(self, old_version, state):
        return sorted(state, key=state.get) if isinstance(state, dict) else state

    def handle_call(self, request, sender, buyers):
        action, customer = request
        if action == "buy":
            return Reply(len(buyers) + 1, [*buyers, customer])
        return Reply([seat for seat, buyer in enumerate(buyers, 1) if buyer == customer], buyers)
