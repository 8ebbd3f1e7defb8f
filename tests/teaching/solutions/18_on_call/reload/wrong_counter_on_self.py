# Keeps the counter on the instance, where no checkpoint includes it.
class FixedHall(GenServer):
    version = 2

    def init(self):
        self.sold = 0
        return {}

    def code_change(self, old_version, state):
        if old_version == 1:
            state = {customer: [seat] for customer, seat in state.items()}
        self.sold = sum(map(len, state.values()))
        return state

    def handle_call(self, request, sender, state):
        kind, customer = request
        if kind == "seats":
            return Reply(state.get(customer, []), state)
        self.sold += 1
        return Reply(self.sold, {**state, customer: [*state.get(customer, []), self.sold]})
