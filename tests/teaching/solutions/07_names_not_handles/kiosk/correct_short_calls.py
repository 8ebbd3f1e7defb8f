# Retries short calls itself, always with the same request id.
import asyncio


class Kiosk(GenServer):
    def init(self, hall):
        return hall

    async def handle_call(self, order, sender, hall):
        while True:
            try:
                return Reply(await call(hall, "buy", timeout=2, request_id=f"kiosk:{order}"), hall)
            except sl.SuperlearnerError:
                await asyncio.sleep(0.2)
