# One monitor per seat: the ref identifies the hold, and paying cancels the monitor.
from superlearner.otp import demonitor


class WatchfulHall(GenServer):
    def init(self):
        return {"holds": {}, "sold": []}

    def handle_call(self, request, sender, hall):
        action, seat = request
        if action == "hold":
            if seat in hall["holds"] or seat in hall["sold"]:
                return Reply("taken", hall)
            hall["holds"][seat] = monitor(sender.pid)
            return Reply("yours", hall)
        if seat in hall["holds"]:
            demonitor(hall["holds"].pop(seat))
        hall["sold"].append(seat)
        return Reply("paid", hall)

    def handle_info(self, message, hall):
        if isinstance(message, Down):
            hall["holds"] = {seat: ref for seat, ref in hall["holds"].items() if ref != message.ref}
        return hall
