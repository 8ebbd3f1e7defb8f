# Pushes heartbeats, and notes when each peer was last heard.
class Detector(GenServer):
    def init(self, me, peers):
        send_after(self_(), "beat", 0)
        return me, {peer: time.monotonic() for peer in peers}

    def handle_info(self, message, state):
        me, heard = state
        for peer in heard:
            cast(peer, me)
        send_after(self_(), "beat", 0.25)
        return state

    def handle_cast(self, message, state):
        state[1][message] = time.monotonic()
        return state

    def handle_call(self, request, sender, state):
        return Reply({peer for peer, then in state[1].items() if time.monotonic() - then > 1.2}, state)
