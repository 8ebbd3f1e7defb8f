# Gives up after ten attempts, which a one-minute outage outlasts.
class PatientCards(GenServer):
    def init(self, bank):
        send_after(self_(), "knock", 0)
        return {"bank": bank, "door": "closed", "wait": 0.1, "tries": 1}

    async def handle_info(self, message, state):
        door = await call(state["bank"], "connect")
        if door == "open":
            return {**state, "door": "open"}
        if state["tries"] < 10:
            send_after(self_(), "knock", state["wait"])
        return {**state, "wait": state["wait"] * 2, "tries": state["tries"] + 1}

    def handle_call(self, request, sender, state):
        return Reply("paid by card" if state["door"] == "open" else "cash only", state)
