# The wait grows by a constant.
class PatientCards(GenServer):
    def init(self, bank):
        send_after(self_(), "knock", 0)
        return {"bank": bank, "door": "closed", "wait": 0.1}

    async def handle_info(self, message, state):
        if await call(state["bank"], "connect") == "open":
            return {**state, "door": "open"}
        send_after(self_(), "knock", state["wait"])
        return {**state, "wait": state["wait"] + 0.1}

    def handle_call(self, request, sender, state):
        return Reply("paid by card" if state["door"] == "open" else "cash only", state)
