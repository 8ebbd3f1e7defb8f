# Recomputes the number of sold seats from the customers at every reload, so a second reload sells seats twice.
class FixedHall(GenServer):
    version = 2

    def init(self):
        return 0, {}

    def code_change(self, old_version, state):
        seats = {customer: [seat] for customer, seat in state.items()} if old_version == 1 else state[1]
        return len(seats), seats

    def handle_call(self, request, sender, state):
        sold, seats = state
        match request:
            case ("buy", customer):
                return Reply(sold + 1, (sold + 1, seats | {customer: [*seats.get(customer, []), sold + 1]}))
            case ("seats", customer):
                return Reply(seats.get(customer, []), state)
