# The state lists the owner of each seat.
class FixedHall(GenServer):
    version = 2

    def init(self):
        return []

    def code_change(self, old_version, state):
        return sorted(state, key=state.get) if old_version == 1 else state

    def handle_call(self, request, sender, state):
        kind, customer = request
        if kind == "buy":
            return Reply(len(state) + 1, [*state, customer])
        return Reply([seat for seat, owner in enumerate(state, 1) if owner == customer], state)
