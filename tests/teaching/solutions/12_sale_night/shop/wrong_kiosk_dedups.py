# Only a durable kiosk deduplicates payments.
import uuid


class Kiosk(GenServer):
    def init(self, hall, payments):
        return {"hall": hall, "payments": payments}

    async def handle_call(self, order, sender, shop):
        if order not in shop:
            await call(shop["payments"], "pay", timeout=20, request_id=str(uuid.uuid4()))
            shop = shop | {order: await call(shop["hall"], "buy", timeout=20, request_id=order)}
        return Reply(shop[order], shop)


def open_shop(start):
    durable = sl.Checkpoint(durability="reply")
    hall = start(child(Hall, name="Hall", recover=True), "hall", checkpoint=durable)
    payments = start(child(Payments, name="Payments", recover=True), "payments", checkpoint=durable)
    return start(child(Kiosk, f"{hall.id}/Hall", f"{payments.id}/Payments", id="kiosk", name="kiosk", recover=True), "kiosk", checkpoint=durable)
