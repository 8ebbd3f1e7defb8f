# Supervisors escalate crashes; the seat comes before the payment.
from superlearner.otp import supervisor


class Kiosk(GenServer):
    def init(self, hall, payments):
        return {"hall": hall, "payments": payments}

    async def handle_call(self, order, sender, shop):
        ticket = await call(shop["hall"], "buy", timeout=20, request_id=f"{order}/seat")
        await call(shop["payments"], "pay", timeout=20, request_id=f"{order}/pay")
        return Reply(ticket, shop)


def open_shop(start):
    durable = sl.Checkpoint(durability="reply")
    hall = start(supervisor([child(Hall, name="Hall")], max_restarts=0), "hall", checkpoint=durable)
    payments = start(supervisor([child(Payments, name="Payments")], max_restarts=0), "payments", checkpoint=durable)
    return start(child(Kiosk, f"{hall.id}/Hall", f"{payments.id}/Payments", id="kiosk", name="kiosk"), "kiosk")
