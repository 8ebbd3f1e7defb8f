# Versions carry the writer's name, but the replica compares only their counters, so replicas disagree after a tie.
class Replica(GenServer):
    def init(self):
        return 0, "", None

    def handle_call(self, request, sender, stored):
        if request == "get":
            return Reply(stored, stored)
        return Reply("ok", request if request[0] > stored[0] else stored)


class Client:
    replica = Replica

    def __init__(self, name, replicas):
        self.name, self.replicas = name, replicas

    async def write(self, value):
        replies = await ask_majority(self.replicas, "get")
        await ask_majority(self.replicas, (max(reply[0] for reply in replies) + 1, self.name, value))

    async def read(self):
        return max(await ask_majority(self.replicas, "get"), key=lambda reply: reply[:2])[2]
