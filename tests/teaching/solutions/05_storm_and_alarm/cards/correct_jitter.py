# Doubles up to a limit, with jitter.
import random


class PatientCards(GenServer):
    def init(self, bank):
        send_after(self_(), "knock", 0)
        return {"bank": bank, "door": "closed", "wait": 0.1}

    async def handle_info(self, message, state):
        if await call(state["bank"], "connect") == "open":
            return {**state, "door": "open"}
        send_after(self_(), "knock", state["wait"] * random.uniform(0.5, 1.5))
        return {**state, "wait": min(state["wait"] * 2, 8)}

    def handle_call(self, request, sender, state):
        return Reply("paid by card" if state["door"] == "open" else "cash only", state)
