# Charges and buys concurrently with a key each, and escalates crashes to the sandbox.
import asyncio

from superlearner.otp import supervisor


class Kiosk(GenServer):
    def init(self, hall, payments):
        return hall, payments

    async def handle_call(self, order, sender, shop):
        hall, payments = shop
        ticket, _ = await asyncio.gather(
            call(hall, "buy", timeout=20, request_id=f"seat for {order}"),
            call(payments, "pay", timeout=20, request_id=f"charge for {order}"),
        )
        return Reply(ticket, shop)


def open_shop(start):
    durable = sl.Checkpoint(durability="reply")
    hall = start(supervisor([child(Hall, name="Hall")], max_restarts=0), "hall", checkpoint=durable)
    payments = start(supervisor([child(Payments, name="Payments")], max_restarts=0), "payments", checkpoint=durable)
    return start(child(Kiosk, f"{hall.id}/Hall", f"{payments.id}/Payments", id="kiosk", name="kiosk"), "kiosk")
