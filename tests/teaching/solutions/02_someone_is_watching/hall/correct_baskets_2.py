# A basket per session, monitored once, and a set of sold seats.
class WatchfulHall(GenServer):
    def init(self):
        return {"baskets": {}, "sold": set()}

    def handle_call(self, request, sender, state):
        verb, seat = request
        if verb == "pay":
            state["sold"].add(seat)
            return Reply("paid", state)
        if seat in state["sold"] or any(seat in basket for basket in state["baskets"].values()):
            return Reply("taken", state)
        if sender.pid not in state["baskets"]:
            monitor(sender.pid)
        state["baskets"].setdefault(sender.pid, []).append(seat)
        return Reply("yours", state)

    def handle_info(self, message, state):
        state["baskets"].pop(message.pid, None)
        return state
