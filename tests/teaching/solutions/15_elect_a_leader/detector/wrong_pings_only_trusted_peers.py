# Saves messages by not sending to suspects, so after a partition neither side speaks first.
class Detector(GenServer):
    def init(self, me, peers):
        send_after(self_(), "tick", 0)
        return {"me": me, "seen": dict.fromkeys(peers, time.monotonic())}

    def suspects(self, state):
        return {peer for peer, at in state["seen"].items() if time.monotonic() - at > 1.0}

    def handle_info(self, message, state):
        for peer in state["seen"]:
            if peer not in self.suspects(state):
                cast(peer, state["me"])
        send_after(self_(), "tick", 0.2)
        return state

    def handle_cast(self, peer, state):
        state["seen"][peer] = time.monotonic()
        return state

    def handle_call(self, request, sender, state):
        return Reply(self.suspects(state), state)
