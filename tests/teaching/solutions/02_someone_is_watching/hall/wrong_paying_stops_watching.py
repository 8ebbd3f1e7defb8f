# Monitors each session once, and cancels that monitor when it pays for any seat, so its other hold leaks.
from superlearner.otp import demonitor


class WatchfulHall(GenServer):
    def init(self):
        return {"held": {}, "refs": {}}

    def handle_call(self, request, sender, state):
        match request:
            case ("hold", seat) if seat in state["held"]:
                return Reply("taken", state)
            case ("hold", seat):
                if sender.pid not in state["refs"]:
                    state["refs"][sender.pid] = monitor(sender.pid)
                state["held"][seat] = sender.pid
                return Reply("yours", state)
            case ("pay", seat):
                if sender.pid in state["refs"]:
                    demonitor(state["refs"].pop(sender.pid))
                state["held"][seat] = "sold"
                return Reply("paid", state)

    def handle_info(self, message, state):
        match message:
            case Down(pid=gone):
                state["held"] = {seat: pid for seat, pid in state["held"].items() if pid != gone}
                state["refs"].pop(gone, None)
        return state
