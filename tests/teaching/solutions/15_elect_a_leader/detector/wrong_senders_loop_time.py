# It compares the sender's loop.time() with its own.
import asyncio
class Detector(GenServer):
    def init(self, me, peers):
        now = asyncio.get_running_loop().time()
        state = {"me": me, "seen": {p: now for p in peers}, "number": 0, "highest": {p: 0 for p in peers}}
        self.task = asyncio.create_task(self.beat(state))
        return state

    async def beat(self, state):
        while True:
            self.broadcast(state)
            await asyncio.sleep(0.15)

    def broadcast(self, state):
        state["number"] += 1
        for peer in state["seen"]:
            cast(peer, {"from": state["me"], "number": state["number"], "at": asyncio.get_running_loop().time()})

    def handle_info(self, message, state):
        self.broadcast(state)
        send_after(self_(), "tick", 0.15)
        return state

    def handle_cast(self, message, state):
        peer = message["from"]
        state["highest"][peer], state["seen"][peer] = message["number"], message["at"]
        return state

    def suspects(self, state):
        return {p for p, at in state["seen"].items() if asyncio.get_running_loop().time() - at > 1.1}

    def handle_call(self, request, sender, state):
        return Reply(self.suspects(state), state)
