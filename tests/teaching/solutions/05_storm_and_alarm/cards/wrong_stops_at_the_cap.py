# Means to cap the wait at 20 s, but stops retrying when it gets there.
class PatientCards(GenServer):
    def init(self, bank):
        send_after(self_(), "knock", 0)
        return {"bank": bank, "door": "closed", "wait": 0.1}

    async def handle_info(self, message, state):
        door = await call(state["bank"], "connect")
        if door == "open":
            return {**state, "door": "open"}
        if state["wait"] < 20:
            send_after(self_(), "knock", state["wait"])
        return {**state, "wait": min(20, state["wait"] * 2)}

    def handle_call(self, request, sender, state):
        return Reply("paid by card" if state["door"] == "open" else "cash only", state)
