# Pings, and counts the rounds without a pong; reads no clock.
class Detector(GenServer):
    def init(self, me, peers):
        self.me = me
        return self.handle_info("round", dict.fromkeys(peers, 0))

    def handle_info(self, message, missed):
        for peer in missed:
            cast(peer, ("ping", self.me))
        send_after(self_(), "round", 0.2)
        return {peer: count + 1 for peer, count in missed.items()}

    def handle_cast(self, message, missed):
        kind, peer = message
        if kind == "ping":
            cast(peer, ("pong", self.me))
            return missed
        return missed | {peer: 0}

    def handle_call(self, request, sender, missed):
        return Reply({peer for peer, count in missed.items() if count > 5}, missed)
