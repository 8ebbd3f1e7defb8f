# The timer message carries the wait, which starts at one second.
class PatientCards(GenServer):
    def init(self, bank):
        send_after(self_(), 1, 0)
        return bank, False

    async def handle_info(self, wait, state):
        connected = await call(state[0], "connect") == "open"
        if not connected:
            send_after(self_(), 2 * wait, wait)
        return state[0], connected

    def handle_call(self, request, sender, state):
        return Reply("paid by card" if state[1] else "cash only", state)
