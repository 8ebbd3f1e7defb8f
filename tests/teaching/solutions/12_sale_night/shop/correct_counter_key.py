# Keys come from a counter in a durable kiosk; payments and seats are interchangeable, so that is enough.
class Kiosk(GenServer):
    def init(self, hall, payments):
        return {"hall": hall, "payments": payments}

    async def handle_call(self, order, sender, shop):
        key = f"sale {len(shop)}"
        if order not in shop:
            await call(shop["payments"], "pay", timeout=20, request_id=key)
            shop = shop | {order: await call(shop["hall"], "buy", timeout=20, request_id=key)}
        return Reply(shop[order], shop)


def open_shop(start):
    durable = sl.Checkpoint(durability="reply")
    hall = start(child(Hall, name="Hall", recover=True), "hall", checkpoint=durable)
    payments = start(child(Payments, name="Payments", recover=True), "payments", checkpoint=durable)
    return start(child(Kiosk, f"{hall.id}/Hall", f"{payments.id}/Payments", id="kiosk", name="kiosk", recover=True), "kiosk", checkpoint=durable)
