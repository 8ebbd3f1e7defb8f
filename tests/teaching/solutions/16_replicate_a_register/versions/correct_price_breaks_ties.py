# Orders writes with the same number by their price instead of their writer's name.
class Replica(GenServer):
    def init(self):
        return (0, None)

    def handle_call(self, request, sender, stored):
        if request != "get" and request > stored:
            stored = request
        return Reply(stored, stored)


class Client:
    replica = Replica

    def __init__(self, name, replicas):
        self.name, self.replicas = name, replicas

    async def write(self, value):
        number, _ = max(await ask_majority(self.replicas, "get"))
        await ask_majority(self.replicas, (number + 1, value))

    async def read(self):
        return max(await ask_majority(self.replicas, "get"))[1]
