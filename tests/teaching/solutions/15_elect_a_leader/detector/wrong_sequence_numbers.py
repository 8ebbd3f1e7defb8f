# Ignores heartbeats with old sequence numbers, so a peer that restarts and counts from zero stays suspected.
class Detector(GenServer):
    def init(self, me, peers):
        send_after(self_(), 1, 0)
        return {"me": me, "heard": {peer: (0, time.monotonic()) for peer in peers}}

    def handle_info(self, number, state):
        for peer in state["heard"]:
            cast(peer, (state["me"], number))
        send_after(self_(), number + 1, 0.2)
        return state

    def handle_cast(self, message, state):
        peer, number = message
        if number > state["heard"][peer][0]:
            state["heard"][peer] = (number, time.monotonic())
        return state

    def handle_call(self, request, sender, state):
        now = time.monotonic()
        return Reply({peer for peer, (_, at) in state["heard"].items() if now - at > 1}, state)
