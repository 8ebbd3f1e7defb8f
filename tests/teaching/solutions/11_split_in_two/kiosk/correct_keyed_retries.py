# Tries twice with one key.
import uuid
from contextlib import suppress


class Kiosk(GenServer):
    async def init(self, hall):
        return {"hall": hall, "programme": await call(hall, "programme"), "last": 0}

    async def handle_call(self, request, sender, kiosk):
        if request == "programme":
            return Reply(kiosk["programme"], kiosk)
        key = str(uuid.uuid4())
        for _ in range(2):
            with suppress(sl.SuperlearnerError):
                return Reply(await call(kiosk["hall"], "buy", timeout=0.7, request_id=key), kiosk)
        return Reply("closed", kiosk)
