# A durable kiosk numbers the orders itself; a crash in mid-order gives the number to another order.
class Kiosk(GenServer):
    def init(self, hall, payments):
        return {"hall": hall, "payments": payments, "tickets": {}}

    async def handle_call(self, order, sender, shop):
        if order in shop["tickets"]:
            return Reply(shop["tickets"][order], shop)
        key = f"sale {len(shop['tickets'])}"
        await call(shop["payments"], "pay", timeout=20, request_id=key)
        ticket = await call(shop["hall"], "buy", timeout=20, request_id=key)
        return Reply(ticket, {**shop, "tickets": shop["tickets"] | {order: ticket}})


def open_shop(start):
    durable = sl.Checkpoint(durability="reply")
    hall = start(child(Hall, name="Hall", recover=True), "hall", checkpoint=durable)
    payments = start(child(Payments, name="Payments", recover=True), "payments", checkpoint=durable)
    kiosk = child(Kiosk, f"{hall.id}/Hall", f"{payments.id}/Payments", id="kiosk", name="kiosk")
    return start(kiosk, "kiosk", checkpoint=durable)
