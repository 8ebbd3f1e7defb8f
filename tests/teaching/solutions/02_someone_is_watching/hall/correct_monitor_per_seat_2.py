# One monitor per seat: a Down releases the seat of its reference, and paying cancels the monitor.
from superlearner.otp import demonitor


class WatchfulHall(GenServer):
    def init(self):
        return {}  # seat -> monitor reference, or "sold"

    def handle_call(self, request, sender, held):
        match request:
            case ("hold", seat) if seat in held:
                return Reply("taken", held)
            case ("hold", seat):
                return Reply("yours", held | {seat: monitor(sender.pid)})
            case ("pay", seat):
                if held.get(seat, "sold") != "sold":
                    demonitor(held[seat])
                return Reply("paid", held | {seat: "sold"})

    def handle_info(self, message, held):
        match message:
            case Down(ref=ref):
                return {seat: watch for seat, watch in held.items() if watch != ref}
        return held
