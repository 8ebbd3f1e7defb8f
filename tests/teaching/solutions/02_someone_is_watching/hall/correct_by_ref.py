# One monitor per seat, cancelled on payment.
from superlearner.otp import demonitor


class WatchfulHall(GenServer):
    def init(self):
        return {}

    def handle_call(self, request, sender, refs):
        verb, seat = request
        if verb == "pay":
            demonitor(refs[seat])
            return Reply("paid", refs | {seat: None})
        if seat in refs:
            return Reply("taken", refs)
        return Reply("yours", refs | {seat: monitor(sender.pid)})

    def handle_info(self, message, refs):
        return {seat: ref for seat, ref in refs.items() if ref != message.ref}
