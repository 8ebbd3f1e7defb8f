# Retries in short attempts with the same key, for about half a minute.
import asyncio


class Kiosk(GenServer):
    def init(self, hall):
        return hall

    async def handle_call(self, order, sender, hall):
        for attempt in range(10):
            try:
                return Reply(await call(hall, "buy", timeout=3, request_id=f"kiosk:{order}"), hall)
            except (sl.CallTimeout, sl.NoConnection):
                if attempt == 9:
                    raise
                await asyncio.sleep(0.1)
