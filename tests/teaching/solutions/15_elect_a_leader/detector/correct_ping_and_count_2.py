# Pings its peers and counts unanswered rounds, without reading a clock.
class Detector(GenServer):
    def init(self, me, peers):
        send_after(self_(), "round", 0)
        return {"me": me, "missed": dict.fromkeys(peers, 0)}

    def handle_info(self, message, state):
        for peer in state["missed"]:
            state["missed"][peer] += 1
            cast(peer, ("ping", state["me"]))
        send_after(self_(), "round", 0.2)
        return state

    def handle_cast(self, message, state):
        kind, peer = message
        state["missed"][peer] = 0
        if kind == "ping":
            cast(peer, ("pong", state["me"]))
        return state

    def handle_call(self, request, sender, state):
        return Reply({peer for peer, missed in state["missed"].items() if missed > 5}, state)
