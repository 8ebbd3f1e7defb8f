# Counts attempts, and doubles the wait up to 8 s with a little jitter.
import random


class PatientCards(GenServer):
    def init(self, bank):
        send_after(self_(), "knock", 0)
        return {"bank": bank, "open": False, "attempts": 0}

    async def handle_info(self, message, state):
        if await call(state["bank"], "connect") == "open":
            return {**state, "open": True}
        wait = min(0.2 * 2 ** state["attempts"], 8) * random.uniform(0.8, 1.2)
        send_after(self_(), "knock", wait)
        return {**state, "attempts": state["attempts"] + 1}

    def handle_call(self, request, sender, state):
        return Reply("paid by card" if state["open"] else "cash only", state)
