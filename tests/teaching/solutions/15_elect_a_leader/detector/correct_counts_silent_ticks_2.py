# Uses no clock: it counts its own ticks since each peer's last heartbeat.
class Detector(GenServer):
    def init(self, me, peers):
        send_after(self_(), "tick", 0)
        return me, dict.fromkeys(peers, 0)

    def handle_info(self, message, state):
        me, silent = state
        for peer in silent:
            cast(peer, me)
        send_after(self_(), "tick", 0.15)
        return me, {peer: ticks + 1 for peer, ticks in silent.items()}

    def handle_cast(self, peer, state):
        me, silent = state
        return me, {**silent, peer: 0}

    def handle_call(self, request, sender, state):
        return Reply({peer for peer, ticks in state[1].items() if ticks > 6}, state)
