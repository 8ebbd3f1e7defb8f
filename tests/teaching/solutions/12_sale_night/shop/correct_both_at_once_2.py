# Charges and books concurrently, remembers finished orders, and escalates every crash.
import asyncio

from superlearner.otp import supervisor


class Kiosk(GenServer):
    def init(self, hall, payments):
        return {"hall": hall, "payments": payments, "done": {}}

    async def handle_call(self, order, sender, shop):
        if order not in shop["done"]:
            _, ticket = await asyncio.gather(
                call(shop["payments"], "pay", timeout=20, request_id=f"pay {order}"),
                call(shop["hall"], "buy", timeout=20, request_id=f"buy {order}"),
            )
            shop["done"][order] = ticket
        return Reply(shop["done"][order], shop)


def open_shop(start):
    def durable(server, name):
        tree = supervisor([child(server, name=server.__name__)], max_restarts=0)
        return start(tree, name, checkpoint=sl.Checkpoint(durability="reply"))

    hall, payments = durable(Hall, "hall"), durable(Payments, "payments")
    return start(child(Kiosk, f"{hall.id}/Hall", f"{payments.id}/Payments", id="kiosk", name="kiosk"), "kiosk")
