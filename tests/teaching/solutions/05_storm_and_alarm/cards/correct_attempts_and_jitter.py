# Computes the wait from the number of attempts, with jitter and a cap of 8 s.
import random


class PatientCards(GenServer):
    def init(self, bank):
        send_after(self_(), "knock", 0)
        return bank, 0, False

    async def handle_info(self, message, state):
        bank, attempts, _ = state
        connected = await call(bank, "connect") == "open"
        if not connected:
            send_after(self_(), "knock", min(8, 0.1 * 2**attempts) * random.uniform(0.8, 1.2))
        return bank, attempts + 1, connected

    def handle_call(self, request, sender, state):
        return Reply("paid by card" if state[2] else "cash only", state)
