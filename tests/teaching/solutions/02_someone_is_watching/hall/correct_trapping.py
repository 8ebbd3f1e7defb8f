# Links to sessions and traps their exits.
from superlearner.otp import ExitSignal, trap_exit


class WatchfulHall(GenServer):
    def init(self):
        trap_exit(True)
        return {}

    def handle_call(self, request, sender, held):
        match request:
            case ("hold", seat) if seat in held:
                return Reply("taken", held)
            case ("hold", seat):
                link(sender.pid)
                return Reply("yours", held | {seat: sender.pid})
            case ("pay", seat):
                return Reply("paid", held | {seat: "sold"})

    def handle_info(self, message, held):
        match message:
            case ExitSignal(gone):
                return {seat: pid for seat, pid in held.items() if pid != gone}
