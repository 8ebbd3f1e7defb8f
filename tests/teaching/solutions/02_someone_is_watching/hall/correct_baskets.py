# Keeps a basket per session and a set of sold seats, and monitors each session once.
class WatchfulHall(GenServer):
    def init(self):
        return {"baskets": {}, "sold": set()}

    def handle_call(self, request, sender, state):
        action, seat = request
        baskets, sold = state["baskets"], state["sold"]
        if action == "pay":
            return Reply("paid", {**state, "sold": sold | {seat}})
        if seat in sold or any(seat in basket for basket in baskets.values()):
            return Reply("taken", state)
        if sender.pid not in baskets:
            monitor(sender.pid)
        basket = [*baskets.get(sender.pid, []), seat]
        return Reply("yours", {**state, "baskets": baskets | {sender.pid: basket}})

    def handle_info(self, message, state):
        return {**state, "baskets": {pid: basket for pid, basket in state["baskets"].items() if pid != message.pid}}
