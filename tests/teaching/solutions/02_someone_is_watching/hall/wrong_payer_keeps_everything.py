# Remembers who has paid rather than which seat, so a buyer's unpaid second seat leaks.
class WatchfulHall(GenServer):
    def init(self):
        return {}, set()

    def handle_call(self, request, sender, state):
        held, buyers = state
        match request:
            case ("hold", seat) if seat in held:
                return Reply("taken", state)
            case ("hold", seat):
                monitor(sender.pid)
                return Reply("yours", (held | {seat: sender.pid}, buyers))
            case ("pay", seat):
                return Reply("paid", (held, buyers | {sender.pid}))

    def handle_info(self, message, state):
        held, buyers = state
        match message:
            case Down(pid=gone) if gone not in buyers:
                return {seat: pid for seat, pid in held.items() if pid != gone}, buyers
        return state
