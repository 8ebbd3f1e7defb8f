# Carries the wait in the timer's message, with jitter and a cap of 10 s.
import random


class PatientCards(GenServer):
    def init(self, bank):
        send_after(self_(), ("knock", 0.2), 0)
        return bank, False

    async def handle_info(self, message, state):
        bank, wait = state[0], message[1]
        connected = await call(bank, "connect") == "open"
        if not connected:
            send_after(self_(), ("knock", min(2 * wait, 10)), wait * random.uniform(0.75, 1.25))
        return bank, connected

    def handle_call(self, request, sender, state):
        return Reply("paid by card" if state[1] else "cash only", state)
