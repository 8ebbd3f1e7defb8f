# Each heartbeat arms a timer, which suspects its sender; as few heartbeats as the text allows.
class Detector(GenServer):
    def init(self, me, peers):
        self.me, self.serial = me, dict.fromkeys(peers, 0)
        for peer in peers:
            send_after(self_(), (peer, 0), 1.35)
        return self.handle_info("beat", frozenset())

    def handle_info(self, message, suspects):
        if message == "beat":
            for peer in self.serial:
                cast(peer, self.me)
            send_after(self_(), "beat", 0.6)
            return suspects
        peer, serial = message
        return suspects | {peer} if serial == self.serial[peer] else suspects

    def handle_cast(self, peer, suspects):
        self.serial[peer] += 1
        send_after(self_(), (peer, self.serial[peer]), 1.35)
        return suspects - {peer}

    def handle_call(self, request, sender, suspects):
        return Reply(set(suspects), suspects)
