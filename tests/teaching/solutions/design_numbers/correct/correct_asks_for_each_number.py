# Alpha grants each number in a cast. A token, which no restart repeats, ties a grant to its request.
class Kiosk(GenServer):
    def init(self, me, peers, disk):
        self.me = me
        self.disk = disk
        self.customers = {}
        return disk.load() or {"asked": 0, "granted": 0}

    def handle_call(self, request, sender, state):
        state["asked"] += 1
        self.disk.save(state)
        self.customers[state["asked"]] = sender
        cast("alpha", ("ask", state["asked"], self.me))
        return NoReply(state)

    def handle_cast(self, message, state):
        match message:
            case ("ask", token, kiosk):
                state["granted"] += 1
                self.disk.save(state)
                cast(kiosk, ("grant", token, state["granted"]))
            case ("grant", token, number) if token in self.customers:
                reply(self.customers.pop(token), number)
        return state
