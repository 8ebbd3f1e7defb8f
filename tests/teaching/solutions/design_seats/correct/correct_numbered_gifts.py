# Escrow: numbered gifts, sent until they are acknowledged.
KIOSKS = ["alpha", "beta", "gamma"]


def share(me, seats):
    return list(range(KIOSKS.index(me), seats, 3))


class Kiosk(GenServer):
    def init(self, me, peers, disk):
        self.me, self.peers, self.disk, self.waiting = me, peers, disk, []
        send_after(self_(), "resend", 0.5)
        return disk.load() or {"free": share(me, self.SEATS), "sold": {}, "out": {}, "seen": [], "count": 0}

    def sell(self, order, s):
        if order not in s["sold"] and s["free"]:
            s["sold"][order] = s["free"].pop()

    def handle_call(self, request, sender, s):
        order = request[1]
        self.sell(order, s)
        self.disk.save(s)
        if order not in s["sold"]:
            if order not in self.waiting:
                self.waiting.append(order)
            for peer in self.peers:
                cast(peer, ("need", self.me))
        return Reply(s["sold"].get(order), s)

    def handle_cast(self, message, s):
        getattr(self, "on_" + message[0])(s, *message[1:])
        return s

    def on_need(self, s, peer):
        half = (len(s["free"]) + 1) // 2
        if half:
            seats, s["free"] = s["free"][:half], s["free"][half:]
            s["count"] += 1
            s["out"][s["count"]] = (peer, seats)
            self.disk.save(s)
            cast(peer, ("gift", self.me, s["count"], seats))

    def is_new(self, s, peer, number, seats):
        return (peer, number) not in s["seen"]

    def on_gift(self, s, peer, number, seats):
        if self.is_new(s, peer, number, seats):
            s["seen"].append((peer, number))
            s["free"] += seats
            while self.waiting and s["free"]:
                self.sell(self.waiting.pop(0), s)
            self.disk.save(s)
        cast(peer, ("thanks", number))

    def on_thanks(self, s, number):
        s["out"].pop(number, None)
        self.disk.save(s)

    def handle_info(self, message, s):
        send_after(self_(), "resend", 0.5)
        for number, (peer, seats) in s["out"].items():
            cast(peer, ("gift", self.me, number, seats))
        return s
