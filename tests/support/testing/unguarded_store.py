"""A store of lists whose transactions read a snapshot and never abort, and a run of it with write skew."""

from superlearner.otp import GenServer, Reply, call
from superlearner.testing import Network, Transactions


class Store(GenServer):
    def init(self):
        return {}

    def handle_call(self, request, sender, lists):
        if request == "begin":
            return Reply(lists, lists)
        for _, key, item in request:
            lists = {**lists, key: (*lists.get(key, ()), item)}
        return Reply("ok", lists)


class Clerk:
    def __init__(self, name, members):
        [self.store] = members

    async def transact(self, *steps):
        snapshot = await call(self.store, "begin")
        await call(self.store, [step for step in steps if step[0] == "append"])
        return [snapshot.get(step[1], ()) for step in steps if step[0] == "read"]


def workload(random, number):
    read, written = random.sample(["jazz", "rock"], 2)
    return "transact", ("read", read), ("append", written, number)


def network(level: str = "serializable") -> Network:
    clerks = {"ann": Clerk, "bob": Clerk}
    return Network(Store, 1, clients=clerks, workload=workload, model=Transactions(level), faults=[])


def write_skew(level: str = "serializable"):
    run = network(level).run()
    run.request("ann", "transact", ("read", "jazz"), ("append", "rock", "Ada"))
    run.request("bob", "transact", ("read", "rock"), ("append", "jazz", "Ben"))
    run.sleep(1)
    return run
