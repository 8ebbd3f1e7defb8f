"""Nodes are killed during durable calls: acknowledged calls survive, and calls with an id take effect once."""

import asyncio
import random
import shutil
from contextlib import asynccontextmanager
from itertools import count
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.core.durability.replies import REQUIRED_TIMEOUT
from superlearner.errors import NotDurable
from superlearner.otp import GenServer, Reply, call, child, supervisor
from tests.support.cluster.cluster_kit import awaiting, dask_by_hand, run, wait_for_nodes

ROUNDS = 10
#: The minimum number of replies between two kills.
BETWEEN = 25
#: Seconds that a call may take while its node is lost: a loaded machine has to start another worker meanwhile.
PATIENCE = 30.0
DURABLE = sl.Checkpoint(durability="reply")
#: Each round waits for a worker to start and has its own timeout; on a loaded machine their sum can be long.
ALL_ROUNDS = pytest.mark.timeout(300)


class Ledger(GenServer):
    """Appends each entry, and replies with its index."""

    def init(self):
        return []

    def handle_call(self, request, sender, state):
        match request:
            case ("note", entry):
                return Reply(len(state), [*state, entry])
            case "all":
                return Reply(state, state)


class LastEntry(GenServer):
    """The ledger's next version, which also returns its last entry."""

    def init(self):
        return []

    def handle_call(self, request, sender, state):
        return Reply(state[-1], state)


class Shop(GenServer):
    """Records its orders in a ledger in another sandbox."""

    def init(self):
        return 0

    async def handle_call(self, request, sender, state):
        target, entry = request
        place = await call(target, ("note", entry), PATIENCE, request_id=id_of(entry))
        return Reply(place, state + 1)


def ledger():
    return supervisor([child(Ledger, id="ledger", name="ledger")])


class Client:
    """Keeps appending new entries to one ledger until it is stopped."""

    def __init__(self, name, ask, news, *, again):
        self.name = name
        #: Entry -> the index in its reply.
        self.answered = {}
        self.stopping = False
        self._ask, self._news, self._again = ask, news, again
        self._task = asyncio.create_task(self._run())

    async def _run(self):
        for number in count():
            if self.stopping:
                return
            entry = (self.name, number)
            while entry not in self.answered:
                try:
                    self.answered[entry] = await self._ask(entry)
                except sl.NoConnection, sl.ProcessDied, sl.CallTimeout, NotDurable:
                    if not self._again:  # it may have taken effect, and must not do so twice
                        break
            self._news.set()

    async def end(self):
        self.stopping = True
        await self._task


def with_id(sandbox):
    """Return a function that appends an entry to the ledger, with a request id."""
    return lambda entry: sandbox.call("ledger", ("note", entry), PATIENCE, request_id=id_of(entry))


def id_of(entry):
    return "-".join(map(str, entry))


def check(kept, clients):
    """Check that every acknowledged entry is stored exactly once, at the index in its reply."""
    assert len(kept) == len(set(kept)), "duplicated"
    answered = {entry: place for client in clients for entry, place in client.answered.items()}
    lost = {entry for entry, place in answered.items() if kept[place : place + 1] != [entry]}
    assert not lost, "acknowledged, but lost"


async def more_answers(clients, news, how_many):
    wanted = sum(len(client.answered) for client in clients) + how_many
    while sum(len(client.answered) for client in clients) < wanted:
        news.clear()
        async with asyncio.timeout(2 * PATIENCE):
            await news.wait()


@asynccontextmanager
async def killing(cluster):
    """Provide a function that kills a sandbox's node, and returns once another worker has replaced it."""
    joined = asyncio.Queue()
    loop = asyncio.get_running_loop()
    stop = cluster.subscribe(lambda event: loop.call_soon_threadsafe(joined.put_nowait, event), "node_joined")

    async def kill(sandbox):
        node = (await sandbox.info()).node
        await cluster.chaos.kill_node(node)
        async with asyncio.timeout(2 * PATIENCE):
            while (await joined.get()).node != node:
                pass

    try:
        yield kill
    finally:
        stop()


async def kill_under_a_stream(cluster, connect):
    """Kill the ledger's node repeatedly, at random points in a stream of calls."""
    box = await cluster.create_sandbox("bank", ledger(), checkpoint=DURABLE)
    shop = await cluster.create_sandbox("shop", Shop, checkpoint=DURABLE)
    news = asyncio.Event()
    others = [connect() for _ in range(2)]
    rng = random.Random(7)

    def plain(sandbox):
        return lambda entry: sandbox.call("ledger", ("note", entry), PATIENCE)

    def through_the_shop(entry):
        return shop.call("Shop", ("bank/ledger", entry), PATIENCE, request_id=id_of(entry))

    async with others[0], others[1], killing(cluster) as kill:
        boxes = [box, *(other.sandbox("bank") for other in others)]
        sure = [Client(f"sure{n}", with_id(each), news, again=True) for n, each in enumerate(boxes)]
        sure.append(Client("shop", through_the_shop, news, again=True))
        once = [Client(f"once{n}", plain(each), news, again=False) for n, each in enumerate(boxes)]
        clients = [*sure, *once]
        for _ in range(ROUNDS):
            await more_answers(clients, news, BETWEEN + rng.randrange(10))
            await kill(box)
        await more_answers(clients, news, BETWEEN)
        await asyncio.gather(*(client.end() for client in clients))
        kept = await box.call("ledger", "all", PATIENCE, idempotent=True)
    check(kept, clients)
    for client in sure:
        assert [entry for entry in kept if entry[0] == client.name] == list(client.answered)
    await cluster.destroy_sandbox("shop")
    await cluster.destroy_sandbox("bank")


@pytest.mark.slow
@ALL_ROUNDS
def test_acknowledged_state_survives_node_loss():
    async def work():
        async with sl.Cluster(nodes=3, asynchronous=True) as cluster:
            await kill_under_a_stream(
                cluster, lambda: sl.connect(cluster.address, security=cluster.security, asynchronous=True)
            )

    run(work())


@pytest.mark.full
@ALL_ROUNDS
@pytest.mark.parametrize("names", [["left", "middle", "right"], ["only"]], ids=len)
def test_acknowledged_state_survives_without_state_directory(tmp_path, names, request):
    if len(names) > 1:
        request.getfixturevalue("no_unix_socket")

    async def work(address):
        async with sl.connect(address, asynchronous=True, state_dir=False) as cluster:
            await kill_under_a_stream(cluster, lambda: sl.connect(address, asynchronous=True))

    with dask_by_hand(tmp_path, names) as address:
        with sl.connect(address) as cluster:
            wait_for_nodes(cluster, len(names))
        run(work(address))


@pytest.mark.slow
def test_migrations_under_load_lose_and_duplicate_nothing(cluster, fresh):
    async def work():
        async with sl.connect(cluster.address, security=cluster.security, asynchronous=True) as connected:
            box = await connected.create_sandbox(fresh, ledger(), checkpoint=DURABLE)
            news = asyncio.Event()
            clients = [Client(f"sure{n}", with_id(box), news, again=True) for n in range(3)]
            for _ in range(6):
                await more_answers(clients, news, 10)
                await box.migrate()
            await asyncio.gather(*(client.end() for client in clients))
            kept = await box.call("ledger", "all", PATIENCE)
            check(kept, clients)
            assert len(kept) == sum(len(client.answered) for client in clients)
            await connected.destroy_sandbox(fresh)

    run(work())


@pytest.mark.slow
def test_replies_do_not_wait_for_unreachable_peer(cluster, fresh):
    box = cluster.create_sandbox(fresh, ledger(), checkpoint=DURABLE)
    assert box.call("ledger", ("note", 0)) == 0
    node = box.info().node
    silent, other = sorted(set(cluster.status().nodes) - {node})
    with cluster.chaos.cut(node, silent):
        for number in range(1, 4):  # each would take as long as this, at the least
            assert (
                box.call("ledger", ("note", number), REQUIRED_TIMEOUT, request_id=f"{fresh}-{number}")
                == number
            )
        assert box.checkpoint()["nodes"] == [node, other]
    assert box.call("ledger", "all", idempotent=True) == [0, 1, 2, 3]
    while silent not in box.checkpoint()["nodes"]:  # until the node uses it as a peer again
        pass
    cluster.destroy_sandbox(fresh)


def test_partitioned_node_resumes_with_newest_state(cluster, fresh):
    shop = cluster.create_sandbox(fresh, ledger(), node="alpha", checkpoint=DURABLE)
    shop.call("ledger", ("note", "before"), PATIENCE)
    with awaiting(cluster, "node_joined", node="alpha") as joined:
        with cluster.chaos.cut("beta", "alpha"), cluster.chaos.cut("gamma", "alpha"):
            shop.call("ledger", ("note", "meanwhile"), PATIENCE)
            cluster.chaos.kill_node("alpha")
        assert shop.call("ledger", "all", PATIENCE, idempotent=True) == ["before", "meanwhile"]
        joined()


@pytest.mark.slow
def test_single_node_stores_acknowledged_state_in_directory():
    with sl.Cluster(nodes=["only"]) as cluster:
        box = cluster.create_sandbox("bank", ledger(), checkpoint=DURABLE)
        for number in range(3):
            assert box.call("ledger", ("note", number), PATIENCE) == number
            cluster.chaos.kill_node("only")
        assert box.call("ledger", "all", PATIENCE, idempotent=True) == [0, 1, 2]


@pytest.mark.slow
def test_failed_write_is_retried_without_new_messages(cluster, fresh, shared_cluster):
    counter = cluster.create_sandbox(fresh, "superlearner.cli.demo_app:Counter")
    folder = Path(shared_cluster.directory) / "state" / "sandboxes" / fresh
    away = folder.rename(folder.with_name(f"{fresh}-away"))
    folder.touch()  # no file can be written below a file
    with awaiting(cluster, "checkpoint_written", sandbox=fresh) as written:
        with awaiting(cluster, "alert_firing", sandbox=fresh, rule="unsaved_state") as firing:
            counter.call("Counter", "increment")
            firing()
        folder.unlink()
        away.rename(folder)
        written()
    assert CheckpointFiles(folder.parent.parent).newest(fresh) is not None


@pytest.mark.slow
def test_local_manager_stores_acknowledged_state_in_directory(tmp_path):
    with sl.LocalSandboxManager(tmp_path / "state") as manager:
        box = manager.create_sandbox("bank", ledger(), checkpoint=DURABLE)
        assert box.call("ledger", ("note", "sold"), request_id="order-1") == 0
        shutil.copytree(tmp_path / "state", tmp_path / "as it was then")
    with sl.LocalSandboxManager(tmp_path / "as it was then") as manager:
        box = manager.sandbox("bank")
        assert box.call("ledger", ("note", "sold"), request_id="order-1") == 0
        assert box.call("ledger", "all") == ["sold"]


@pytest.mark.slow
def test_unstored_reload_applies_at_next_start(tmp_path):
    with sl.LocalSandboxManager(tmp_path) as manager:
        box = manager.create_sandbox("bank", ledger(), checkpoint=DURABLE)
        box.call("ledger", ("note", "sold"))
        folder = tmp_path / "sandboxes" / "bank"
        folder.rename(tmp_path / "elsewhere")
        folder.touch()  # in its place
        with pytest.raises(NotDurable, match=r"The reload succeeded.*Check that this directory") as caught:
            box.reload(supervisor([child(LastEntry, id="ledger", name="ledger")]))
        assert "request_id" not in str(caught.value)
        folder.unlink()
        (tmp_path / "elsewhere").rename(folder)
    with sl.LocalSandboxManager(tmp_path) as manager:
        assert manager.call("bank/ledger", "last", timeout=10) == "sold"


def test_failed_write_raises_not_durable(tmp_path):
    with sl.LocalSandboxManager(tmp_path) as manager:
        box = manager.create_sandbox("bank", ledger(), checkpoint=DURABLE)
        folder = tmp_path / "sandboxes" / "bank"
        folder.rename(tmp_path / "elsewhere")
        folder.touch()  # in its place
        with pytest.raises(NotDurable, match="could not be written") as caught:
            box.call("ledger", ("note", "sold"), request_id="order-1")
        assert not caught.value.definite
        assert "Check that this directory exists" in caught.value.advice
        assert "__getstate__" not in caught.value.advice
        folder.unlink()
        (tmp_path / "elsewhere").rename(folder)
        assert box.call("ledger", ("note", "sold"), request_id="order-1") == 0
        assert box.call("ledger", "all") == ["sold"]
