# A durable kiosk remembers who has paid instead of sending a key, but can die between the charge and its checkpoint.
class Kiosk(GenServer):
    def init(self, hall, payments):
        return {"hall": hall, "payments": payments, "paid": []}

    async def handle_call(self, order, sender, shop):
        if order not in shop["paid"]:
            await call(shop["payments"], "pay", timeout=20)
            shop = {**shop, "paid": [*shop["paid"], order]}
        ticket = await call(shop["hall"], "buy", timeout=20, request_id=order)
        return Reply(ticket, shop)


def open_shop(start):
    durable = sl.Checkpoint(durability="reply")
    hall = start(child(Hall, name="Hall", recover=True), "hall", checkpoint=durable)
    payments = start(child(Payments, name="Payments", recover=True), "payments", checkpoint=durable)
    kiosk = child(Kiosk, f"{hall.id}/Hall", f"{payments.id}/Payments", id="kiosk", name="kiosk", recover=True)
    return start(kiosk, "kiosk", checkpoint=durable)
