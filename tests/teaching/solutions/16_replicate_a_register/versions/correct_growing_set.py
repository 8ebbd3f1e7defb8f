# Replicas keep every write; the value breaks ties.
class Replica(GenServer):
    def init(self):
        return frozenset()

    def handle_call(self, entries, sender, stored):
        return Reply(stored | entries, stored | entries)


class Client:
    replica = Replica

    def __init__(self, name, replicas):
        self.replicas = replicas

    async def exchange(self, entries=()):
        return frozenset().union(*await ask_majority(self.replicas, frozenset(entries)))

    async def write(self, value):
        known = await self.exchange()
        await self.exchange(known | {(len(known), value)})

    async def read(self):
        return max(await self.exchange(), default=(0, None))[1]
