"""A backup of a running cluster is the state of one moment, and is never mistaken for what it is not."""

import asyncio
import errno
import json
import os
import random
import shutil
import stat
import subprocess
import sys
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.cluster.control import backups
from superlearner.cluster.storage.backup import Backup
from superlearner.cluster.storage.backup_manifest import stored_files
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.cluster.storage.privacy import MANIFEST, PINS
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.core.control.saved_registry import SavedSandbox
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.spec import SandboxSpec
from superlearner.errors import SuperlearnerError, Unsupported
from tests.support.bank.run import PLANNED, Bank
from tests.support.cluster.cluster_kit import dask_by_hand
from tests.support.pace import scaled

NAMES = ("ann", "bob", "cy", "dan")


class Account:
    def __init__(self, key):
        self.balance = 1000
        self.orders = sl.DurableDict()
        self.ballast = os.urandom(400_000 if key == "ann" else 0)

    def pay(self, order, other, amount):
        self.balance -= amount
        self.orders[order] = os.urandom(2000)
        sl.call_later(0, other.deposit, amount)

    def deposit(self, amount):
        self.balance += amount
        return self.balance

    def books(self):
        return self.balance, set(self.orders)

    def spoil(self):
        self.generator = (digit for digit in range(10))


async def open_accounts(cluster):
    return [await cluster.actor(Account, name, name=name, get_if_exists=True) for name in NAMES]


async def audit(state_dir):
    """Return the money and the orders in a state directory."""
    async with sl.LocalSandboxManager(state_dir=state_dir, asynchronous=True) as manager:
        await manager.wait_for_deliveries(timeout=scaled(120))
        books = [await (await manager.actor(name)).books() for name in NAMES]
        assert await manager.alerts() == []
    return sum(balance for balance, _ in books), set().union(*(orders for _, orders in books))


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "count", [pytest.param(3, marks=pytest.mark.slow), pytest.param(20, marks=pytest.mark.full)]
)
def test_backups_of_a_bank_under_traffic_balance(tmp_path, count):
    paid = []
    acknowledged = {}

    async def trade(accounts, chance):
        while len(acknowledged) < count:
            (payer, payee), order = chance.sample(accounts, 2), chance.random()
            await payer.pay(order, payee, chance.randint(1, 99))
            paid.append(order)

    async def back_up(cluster):
        for number in range(count):
            await asyncio.sleep(0.3)
            await cluster.sandbox(NAMES[number % 4]).migrate()
            before = set(paid)
            assert await cluster.backup(tmp_path / f"copy-{number}") == {}
            acknowledged[tmp_path / f"copy-{number}"] = before

    async def main():
        async with sl.Cluster(nodes=2, state_dir=tmp_path / "state", asynchronous=True) as cluster:
            accounts = await open_accounts(cluster)
            async with asyncio.TaskGroup() as tasks:
                for seed in range(8):
                    tasks.create_task(trade(accounts, random.Random(seed)))
                tasks.create_task(back_up(cluster))
        for copy, before in acknowledged.items():
            money, orders = await audit(copy)
            assert (money, before - orders) == (4000, set())

    asyncio.run(main())
    assert len(paid) > count


@pytest.mark.full
@pytest.mark.timeout(1800)
def test_twenty_backups_of_the_bank_test_keep_its_rules(tmp_path):
    bank = Bank(seed=2, pace=8, spare_nodes=0)
    orders_by_copy = {}

    async def main():
        async with sl.Cluster(nodes=2, state_dir=tmp_path / "state", asynchronous=True) as cluster:
            await bank.open_accounts(cluster)
            await bank.trade(PLANNED)
            for copy in (tmp_path / f"copy-{number}" for number in range(20)):
                await bank.leave_busy()
                assert await cluster.backup(copy) == {}
                orders_by_copy[copy] = list(bank.orders)
        for copy, orders in orders_by_copy.items():
            bank.orders = orders
            async with sl.Cluster(nodes=1, state_dir=copy, asynchronous=True) as cluster:
                await bank.reopen(cluster)
                assert (await bank.audit()).broken == {}

    asyncio.run(main())


def command(*words):
    done = subprocess.run(
        [sys.executable, "-m", "superlearner", *map(str, words)], capture_output=True, text=True, check=False
    )
    return done.returncode, done.stdout, done.stderr


@pytest.mark.full
@pytest.mark.timeout(300)
def test_a_dask_cluster_is_backed_up_and_restored_as_the_manual_says(tmp_path):
    state, copy = tmp_path / "state", tmp_path / "backups" / "monday"
    with dask_by_hand(tmp_path, ["a"]) as address:
        with sl.connect(address) as cluster, pytest.raises(Unsupported, match="no state directory to copy"):
            cluster.backup(copy)
        with sl.connect(address, state_dir=state) as server:
            entity = server.actors(Account, name="accounts", shards=1)["bob"]
            plain = server.actor(Account, "cy", name="plain", checkpoint=sl.Checkpoint(every=None))
            assert [one.deposit(1).result() for one in (entity, plain)] == [1001, 1001]
            assert command("backup", copy, "--address", address)[:2] == (0, f"Wrote {copy}\n")
            assert [one.deposit(1).result() for one in (entity, plain)] == [1002, 1002]
            server.uninstall()

        shutil.copytree(copy, state, dirs_exist_ok=True)
        with pytest.raises(sl.InvalidSpec, match=r"copied over another state.* Move the directory away"):
            sl.connect(address, state_dir=state)
        state.rename(tmp_path / "before-the-restore")
        shutil.copytree(copy, state)
        with sl.connect(address, state_dir=state) as cluster:
            assert (cluster.actors("accounts")["bob"].balance, cluster.actor("plain").balance) == (1001, 1001)


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.usefixtures("own_folders")
def test_the_command_names_a_state_that_the_backup_lacks(tmp_path):
    try:
        with sl.connect(nodes=1) as cluster:
            cluster.actor(Account, "bob", name="bob", durable=False).spoil().result()
            code, printed, said = command("backup", tmp_path / "copy", "--json")
    finally:
        command("stop", "--delete")
    assert (code, list(json.loads(printed)["not_whole"])) == (1, ["bob"])
    assert "the backup lacks the newest state of 'bob'" in said
    (tmp_path / "copy/sandboxes/bob/spec").unlink()
    with pytest.raises(sl.InvalidSpec, match="an incomplete backup"):
        sl.Cluster(nodes=1, state_dir=tmp_path / "copy")


@pytest.mark.slow
def test_a_hold_expires_and_a_directory_that_never_settles_is_refused(tmp_path, monkeypatch):
    holds = []

    def never(_backup, _seconds):
        holds.append(account.deposit(1))
        holds[-1].result(scaled(30))  # nothing releases the hold meanwhile
        return False

    monkeypatch.setattr(backups, "MAX_HOLD", 0.05)
    with sl.LocalSandboxManager(state_dir=tmp_path / "state") as manager:
        account = manager.actor(Account, "bob", name="bob")
        with monkeypatch.context() as patch:
            patch.setattr(Backup, "settle", never)
            with pytest.raises(SuperlearnerError, match=r"No backup was made: .*kept changing.*Try again"):
                manager._session.ask("backup", path=str(tmp_path / "copy"))
        assert (account.balance, list(tmp_path.iterdir())) == (1005, [tmp_path / "state"])
        assert manager._session.ask("backup", path=str(tmp_path / "copy")) == {}


class Store:
    """A state directory with one sandbox, and a node's writer."""

    def __init__(self, path):
        self.path = path
        directory = StateDirectory(path)
        directory.lock()
        directory.save_sandbox(SavedSandbox(SandboxSpec("shop"), 1))
        directory.close()
        self.files = CheckpointFiles(path)
        self.seq = 0
        self.write(3)

    def write(self, count):
        for self.seq in range(self.seq + 1, self.seq + 1 + count):  # noqa: B020
            self.files.put(CheckpointVersion.of("shop", 1, self.seq, b"%d" % self.seq), keep=1, sync=True)


@pytest.fixture
def store(tmp_path):
    return Store(tmp_path / "state")


def settled(store, target):
    backup = Backup(store.path, target)
    backup.begin()
    assert backup.settle(1)
    return backup


def payloads(path):
    return [version.payload for version in CheckpointFiles(path).others("shop", ())]


def start(path):
    directory = StateDirectory(path)
    directory.lock()
    directory.close()


@pytest.mark.parametrize("has_links", [True, False])
def test_later_writes_change_nothing_in_a_backup(store, tmp_path, monkeypatch, has_links):
    def refuse(*_):
        raise OSError(errno.EPERM, "Operation not permitted")

    if not has_links:
        monkeypatch.setattr(Path, "hardlink_to", refuse)
    backup = settled(store, tmp_path / "copy")
    store.write(5)
    backup.finish()
    backup.close()
    assert (payloads(tmp_path / "copy"), payloads(store.path)) == ([b"3", b"2"], [b"8", b"7"])
    assert CheckpointFiles(tmp_path / "copy").last_synced("shop") == (1, 3)
    assert not (store.path / PINS).exists()
    if os.name == "posix":
        paths = [tmp_path / "copy", *(tmp_path / "copy").rglob("*")]
        assert {stat.S_IMODE(path.stat().st_mode) for path in paths} == {0o600, 0o700}


def test_a_write_between_two_listings_is_noticed(store, tmp_path, monkeypatch):
    def list_and_write(root):
        store.write(1)
        return stored_files(root)

    backup = settled(store, tmp_path / "copy")
    monkeypatch.setattr("superlearner.cluster.storage.backup.stored_files", list_and_write)
    assert not backup.settle(0.02)
    backup.close()


@pytest.mark.parametrize(
    ("name", "problem"), [(".", "already exists"), ("state/copy", "is inside the state")]
)
def test_a_target_that_exists_or_would_be_replaced_is_refused(store, tmp_path, name, problem):
    backup = Backup(store.path, tmp_path / name)
    before = sorted(tmp_path.rglob("*"))
    with pytest.raises(sl.InvalidSpec, match=problem):
        backup.begin()
    backup.close()
    assert sorted(tmp_path.rglob("*")) == before


def test_an_interrupted_backup_has_another_name_and_does_not_open(store, tmp_path, monkeypatch):
    def die(_handle):
        raise OSError(errno.ENOSPC, "No space left on device")

    backup = settled(store, tmp_path / "copy")
    monkeypatch.setattr("superlearner.cluster.storage.backup.sync_handle", die)
    with pytest.raises(OSError, match="No space"):
        backup.finish()
    [left] = tmp_path.glob("copy*")  # as if the scheduler had been killed before `close`
    assert left.name.startswith("copy.unfinished-")
    with pytest.raises(sl.InvalidSpec, match="an incomplete backup"):
        start(left)
    start(store.path)
    assert not (store.path / PINS).exists()
    backup.close()
    assert not left.exists()


def test_a_backup_that_was_copied_into_a_state_directory_is_refused(store, tmp_path, monkeypatch):
    backup = settled(store, tmp_path / "monday")
    backup.finish()
    backup.close()
    shutil.copytree(tmp_path / "monday", store.path / "monday")  # what cp does if the target exists
    with pytest.raises(sl.InvalidSpec, match=r"backup 'monday' inside it, which was not restored"):
        start(store.path)
    with monkeypatch.context() as patch:  # as another user of a shared folder
        patch.setattr("superlearner.cluster.storage.backup_manifest.is_own", lambda _status: False)
        start(store.path)
    shutil.rmtree(store.path / "monday")
    start(store.path)


def test_a_backup_is_checked_until_its_first_start_or_until_its_manifest_is_deleted(store, tmp_path):
    backup = settled(store, tmp_path / "copy")
    backup.finish()
    backup.close()
    store.write(5)
    shutil.copytree(tmp_path / "copy", store.path, dirs_exist_ok=True)
    with pytest.raises(sl.InvalidSpec, match=rf"copied over another state.* delete its file {MANIFEST}"):
        start(store.path)
    (store.path / MANIFEST).unlink()
    start(store.path)

    start(tmp_path / "copy")
    CheckpointFiles(tmp_path / "copy").put(CheckpointVersion.of("shop", 2, 1, b"new"), keep=1)
    start(tmp_path / "copy")
