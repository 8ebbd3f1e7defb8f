# Retries short calls to the name itself, always with the same key.
import asyncio


class Kiosk(GenServer):
    def init(self, hall):
        return {"hall": hall}

    async def handle_call(self, order, sender, state):
        for _ in range(20):
            try:
                return Reply(await call(state["hall"], "buy", timeout=2, request_id=f"kiosk: {order}"), state)
            except (sl.CallTimeout, sl.NoConnection, sl.ProcessDied):
                await asyncio.sleep(0.1)
        raise TimeoutError(order)
