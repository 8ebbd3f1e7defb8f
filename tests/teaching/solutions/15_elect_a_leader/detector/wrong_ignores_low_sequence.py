# Discards heartbeats with an old sequence number, so a restarted peer stays suspected.
class Detector(GenServer):
    def init(self, me, peers):
        send_after(self_(), 1, 0)
        return me, dict.fromkeys(peers, (0, time.monotonic()))

    def handle_info(self, number, state):
        me, heard = state
        for peer in heard:
            cast(peer, (me, number))
        send_after(self_(), number + 1, 0.2)
        return state

    def handle_cast(self, message, state):
        (peer, number), (me, heard) = message, state
        if number <= heard[peer][0]:
            return state
        return me, heard | {peer: (number, time.monotonic())}

    def handle_call(self, request, sender, state):
        return Reply({peer for peer, (_, at) in state[1].items() if time.monotonic() - at > 1}, state)
