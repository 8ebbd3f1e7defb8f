# Converts the state to a list of owners, but sorts it by customer instead of by seat.
class FixedHall(GenServer):
    version = 2

    def init(self):
        return []

    def code_change(self, old_version, state):
        return sorted(state) if old_version == 1 else state

    def handle_call(self, request, sender, owners):
        action, customer = request
        if action == "buy":
            return Reply(len(owners) + 1, [*owners, customer])
        return Reply([seat for seat, owner in enumerate(owners, 1) if owner == customer], owners)
