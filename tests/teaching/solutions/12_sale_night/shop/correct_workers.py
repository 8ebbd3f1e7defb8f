# Each order runs in its own linked process.
from superlearner.otp import NoReply, reply, spawn


class Kiosk(GenServer):
    def init(self, hall, payments):
        return {"hall": hall, "payments": payments}

    async def handle_call(self, order, sender, shop):
        async def serve():
            await call(shop["payments"], "pay", timeout=20, request_id=order)
            reply(sender, await call(shop["hall"], "buy", timeout=20, request_id=order))
        
        spawn(serve, link=True)
        return NoReply(shop)


def open_shop(start):
    durable = sl.Checkpoint(durability="reply")
    hall = start(child(Hall, name="Hall", recover=True), "hall", checkpoint=durable)
    payments = start(child(Payments, name="Payments", recover=True), "payments", checkpoint=durable)
    return start(child(Kiosk, f"{hall.id}/Hall", f"{payments.id}/Payments", id="kiosk", name="kiosk"), "kiosk")
