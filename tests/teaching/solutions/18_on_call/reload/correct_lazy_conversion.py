# Has no code_change: the handler accepts both shapes.
class FixedHall(GenServer):
    version = 2

    def init(self):
        return {}

    def handle_call(self, request, sender, state):
        kind, customer = request
        seats = {name: held if isinstance(held, list) else [held] for name, held in state.items()}
        if kind == "seats":
            return Reply(seats.get(customer, []), state)
        seat = sum(map(len, seats.values())) + 1
        return Reply(seat, {**seats, customer: [*seats.get(customer, []), seat]})
