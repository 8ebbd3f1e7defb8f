# Calls both services concurrently, and remembers finished orders.
import asyncio


class Kiosk(GenServer):
    def init(self, hall, payments):
        return {"hall": hall, "payments": payments}

    async def handle_call(self, order, sender, shop):
        if order not in shop:
            pay = call(shop["payments"], "pay", timeout=20, request_id=order)
            _, ticket = await asyncio.gather(pay, call(shop["hall"], "buy", timeout=20, request_id=order))
            shop = shop | {order: ticket}
        return Reply(shop[order], shop)


def open_shop(start):
    durable = sl.Checkpoint(durability="reply")
    hall = start(child(Hall, name="Hall", recover=True), "hall", checkpoint=durable)
    payments = start(child(Payments, name="Payments", recover=True), "payments", checkpoint=durable)
    return start(child(Kiosk, f"{hall.id}/Hall", f"{payments.id}/Payments", id="kiosk", name="kiosk"), "kiosk")
