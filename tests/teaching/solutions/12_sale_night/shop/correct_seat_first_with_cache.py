# Takes the seat before the money, and remembers finished orders only as a shortcut.
class Kiosk(GenServer):
    def init(self, hall, payments):
        return {"hall": hall, "payments": payments, "done": {}}

    async def handle_call(self, order, sender, shop):
        if order in shop["done"]:
            return Reply(shop["done"][order], shop)
        ticket = await call(shop["hall"], "buy", timeout=20, request_id=f"seat for {order}")
        await call(shop["payments"], "pay", timeout=20, request_id=f"charge for {order}")
        return Reply(ticket, {**shop, "done": {**shop["done"], order: ticket}})


def open_shop(start):
    from superlearner.otp import supervisor

    durable = sl.Checkpoint(durability="reply")
    hall = start(supervisor([child(Hall, name="Hall")], max_restarts=0), "hall", checkpoint=durable)
    payments = start(child(Payments, name="Payments", recover=True), "payments", checkpoint=durable)
    return start(child(Kiosk, f"{hall.id}/Hall", f"{payments.id}/Payments", id="kiosk", name="kiosk"), "kiosk")
