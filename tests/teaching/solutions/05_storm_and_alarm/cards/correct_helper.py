# A linked process retries and reports success.
import asyncio

from superlearner.otp import send, spawn


async def connect(bank, adapter):
    wait = 0.1
    while await call(bank, "connect") != "open":
        await asyncio.sleep(wait)
        wait *= 2
    send(adapter, "connected")


class PatientCards(GenServer):
    def init(self, bank):
        spawn(connect, bank, self_(), link=True)
        return "cash only"

    def handle_info(self, message, state):
        return "paid by card"

    def handle_call(self, request, sender, state):
        return Reply(state, state)
