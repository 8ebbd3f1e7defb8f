# Writes back into the writer's slot, unless it has already done so.
class Replica(GenServer):
    def init(self):
        return {}

    def handle_call(self, request, sender, slots):
        for writer, entry in request.items():
            if writer not in slots or entry["stamp"] > slots[writer]["stamp"]:
                slots[writer] = entry
        return Reply(dict(slots), slots)


class Client:
    replica = Replica

    def __init__(self, name, replicas):
        self.name, self.replicas = name, replicas

    async def collect(self):
        replies = await ask_majority(self.replicas, {})
        entries = [(entry["stamp"], writer, entry["price"]) for slots in replies for writer, entry in slots.items()]
        return max(entries, default=(0, "", None))

    async def write(self, value):
        stamp = max((await self.collect())[0] + 1, time.time())
        await ask_majority(self.replicas, {self.name: {"stamp": stamp, "price": value}})

    async def read(self):
        return (await self.collect())[2]


class AtomicClient(Client):
    confirmed = (0, "", None)

    async def read(self):
        stamp, writer, price = newest = await self.collect()
        if newest != self.confirmed:
            await ask_majority(self.replicas, {writer: {"stamp": stamp, "price": price}})
            self.confirmed = newest
        return price
