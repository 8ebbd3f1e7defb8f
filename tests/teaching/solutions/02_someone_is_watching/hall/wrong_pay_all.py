# Paying for one seat marks all seats of the session as sold.
class WatchfulHall(GenServer):
    def init(self):
        return {}

    def handle_call(self, request, sender, held):
        match request:
            case ("hold", seat) if seat in held:
                return Reply("taken", held)
            case ("hold", seat):
                monitor(sender.pid)
                return Reply("yours", held | {seat: sender.pid})
            case ("pay", seat):
                return Reply("paid", {other: "sold" if pid == sender.pid else pid for other, pid in held.items()})

    def handle_info(self, message, held):
        match message:
            case Down(pid=gone):
                return {seat: pid for seat, pid in held.items() if pid != gone}
