"""The state stored by a release is recovered completely, after every process of its cluster was killed.

`write_state.py` is the program that stored it. What the present version stores has to pass, too. If another Python has
stored it, `declare_state.py` runs first.
"""

import json
import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from click.testing import CliRunner

import superlearner as sl
from superlearner._util.os_compat.id_names import id_of
from superlearner.cli import main
from tests.support.cluster.power_cut import wait_until
from tests.support.released.declaration import declare_folder, declare_state, declaring_state, other_python
from tests.support.released.record import PYTHON, record_state
from tests.support.released.releases import RELEASED, RELEASES, read
from tests.support.released.stored import URL, dask_cluster, kill_everything, running, s3_bucket

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

#: Its application is imported by name; the code of the others was stored with them, by value.
IMPORTED = "bare"


class Opened(NamedTuple):
    """A cluster that runs on a copy of what was stored."""

    cluster: sl.Cluster
    #: A state directory, or a folder with the objects of a bucket.
    stored: Path

    def sandbox(self, id: str) -> sl.Sandbox:
        """Return a sandbox, if the release was recorded with it."""
        if id not in {id_of(path.name) for path in self.stored.glob("**/sandboxes/*")}:
            pytest.skip(f"{self.stored.parent.name} was recorded without {id!r}")
        return self.cluster.sandbox(id)

    def checkpoints(self) -> dict[str, tuple[int, ...]]:
        """Return the newest stored checkpoint of each sandbox, as its epoch and number."""
        newest: dict[str, tuple[int, ...]] = {}
        for path in self.stored.glob("cluster/sandboxes/*/*.checkpoint"):
            version = tuple(map(int, path.stem.split("-")))
            newest[path.parent.name] = max(version, newest.get(path.parent.name, version))
        return newest


STORED = [path for release in RELEASES for path in (release / "state", release / "bucket") if path.exists()]
#: What this version stores under another Python. The cluster is killed while that is being converted.
MOVED = Path("other python/moved")
#: What the standard CI run opens: the oldest, a middle and the newest state directory, and the newest bucket.
STANDARD = [*(RELEASES[index] / "state" for index in (0, 5, -1)), RELEASES[-1] / "bucket"]


@pytest.fixture(
    scope="module",
    params=[
        pytest.param(path, marks=() if path in STANDARD else pytest.mark.full)
        for path in [*STORED, Path("this version/state"), MOVED]
    ],
    ids=lambda path: f"{path.parent.name}-{path.name}",
)
def opened(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Opened]:
    stored, folder = request.param, tmp_path_factory.mktemp("opened")
    if stored in STORED:
        python = read(stored.with_name("recorded.json"))["python"]
    elif stored == MOVED:
        stored, python = half_converted(folder / stored), None
    else:
        stored, python = folder / stored, PYTHON
        stored.parent.mkdir()
        record_state(stored.parent)
    if stored.name != "bucket":
        with running(shutil.copytree(stored, folder / "state")) as cluster:
            if python != PYTHON:
                declare_state()
            yield Opened(cluster, stored)
        return
    with s3_bucket() as (bucket, options), dask_cluster() as address:
        for path in filter(Path.is_file, stored.rglob("*")):
            bucket.upload(str(path.relative_to(stored)), path.read_bytes())
        with sl.connect(address, state_dir=URL, storage_options=options) as cluster:
            wait_until(lambda: {info.status for info in cluster.sandboxes()} <= {"running", "failed"})
            if python != PYTHON:
                declare_state(target=address, state_dir=URL, storage_options=options)
            yield Opened(cluster, stored)


def half_converted(state: Path) -> Path:
    program = (
        "import sys, pathlib, tests.support.released.record as r; r.record_state(pathlib.Path(sys.argv[1]))"
    )
    state.parent.mkdir()
    subprocess.run([other_python(), "-c", program, state.parent], cwd=RELEASED.parents[1], check=True)
    with running(state.with_name("state").rename(state)) as cluster, declaring_state() as declaration:
        wait_until(lambda: cluster.sandbox("season").info().status == "running", timeout=200)
        declaration.kill()
        kill_everything()
    return state


@pytest.mark.parametrize("id", [IMPORTED, "shop", "safe", "front", "back", "pool"])
def test_sandbox_restores_its_newest_checkpoint(id: str, opened: Opened):
    assert opened.sandbox(id).tree().status == "running"
    # A group starts again when its next member is declared.
    restarted, *later = opened.cluster.events(sandbox=id, kind="sandbox_restarted")
    assert not later or id == "front"
    assert restarted.detail["restored"]
    if opened.stored.name == "state":  # in a bucket, the names of objects do not show this
        assert tuple(restarted.detail["restored"]) == opened.checkpoints()[id]


def test_imported_application_keeps_its_state(opened: Opened):
    assert opened.sandbox(IMPORTED).call("Counter", "report", timeout=30)["value"] == 3


@pytest.mark.parametrize(
    ("id", "total", "lines"),
    [
        ("shop", 42, ["tea ☕ für Zoë"]),
        ("safe", 3, ["n0", "n1", "n2"]),
        ("front", 5, []),
        ("back", 5, []),
    ],
)
def test_stored_application_keeps_its_state(id: str, total: int, lines: list[str], opened: Opened):
    assert opened.sandbox(id).call("ledger", "all", timeout=30) == {"total": total, "lines": lines}


def test_retried_request_is_deduplicated(opened: Opened):
    safe = opened.sandbox("safe")
    orders = [("book", f"n{n}", n) for n in range(3)]
    answers = [safe.call("ledger", order, request_id=f"order-{order[2]}", timeout=30) for order in orders]
    assert answers == [0, 1, 3]
    assert safe.call("ledger", "all", timeout=30)["total"] == 3


def test_dynamic_child_is_restored(opened: Opened):
    pool = opened.sandbox("pool")
    assert pool.call("one", "all", timeout=30) == {"total": 3, "lines": []}
    assert pool.count_children("jobs").active == 1


@pytest.mark.parametrize(
    ("name", "method", "result"),
    [
        ("durable", "report", (["tea ☕ für Zoë", "second"], 0)),
        ("large", "report", (["tea ☕ für Zoë"], 300_000)),
        ("upgraded", "report", ("upgraded", ["tea ☕ für Zoë"])),
        ("upgraded", "ask_friend", (["tea ☕ für Zoë", "second"], 0)),
    ],
)
def test_an_actor_keeps_its_state_class_and_proxies(name, method, result, opened: Opened):
    actor = opened.cluster.actor(opened.sandbox(name).id)
    assert getattr(actor, method)().result(timeout=30) == result


def test_an_actor_keeps_its_environment_and_closures_that_share_a_variable(opened: Opened):
    tally = opened.cluster.actor(opened.sandbox("tally").id)
    assert tally.add().result(timeout=30) == 21
    assert tally.report().result(timeout=30) == (42, "früh")


def test_the_methods_of_a_concurrent_actor_still_interleave(opened: Opened):
    inbox = opened.cluster.actor(opened.sandbox("inbox").id)
    first, second = inbox.get(), inbox.get()
    for item in ("more", "last"):
        inbox.put(item).result(timeout=30)
    assert [first.result(30), second.result(30), inbox.get().result(30)] == ["tea ☕", "more", "last"]


def test_a_sandbox_with_fsync_remembers_its_request_ids(opened: Opened):
    seats, booking = opened.sandbox("seats"), ("book", "seat", 1)
    assert [seats.call("ledger", booking, request_id=id, timeout=30) for id in ("order-1", "order-2")] == [
        1,
        2,
    ]


def test_durable_dict_keeps_its_items_and_finds_them_by_new_keys(opened: Opened):
    hall = opened.cluster.actor(opened.sandbox("hall").id)
    assert hall.seats().result(timeout=30) == (list(range(500)), 100)
    hall.change(100).result(timeout=30)
    assert hall.seats().result(timeout=30) == (list(range(499)), 101)


def test_nested_durable_dicts_keep_their_classes_and_shared_objects(opened: Opened):
    season = opened.cluster.actor(opened.sandbox("season").id)
    assert season.identities().result(timeout=30) == (True, True)
    season.upgrade(60).result(timeout=30)
    assert season.takings().result(timeout=30) == {"opera": 8000, "jazz": 8305}


def test_a_converted_state_is_not_converted_again(opened: Opened):
    assert opened.sandbox("cents").call("ledger", "all", timeout=30) == {"total": 507, "lines": ["tip"]}


def test_ids_with_a_suffix_keep_their_own_states_and_classes(opened: Opened):
    banks = [opened.cluster.actor(opened.sandbox(id).id) for id in ("Bank", "bank", "aux")]
    assert [bank.report().result(timeout=30) for bank in banks] == [
        ("Client", 10, "ACCEPTED"),
        ("Customer", 20, "ACCEPTED"),
        ("Customer", 30, "ACCEPTED"),
    ]


def test_instances_of_installed_classes_still_work_as_keys(opened: Opened):
    crawler = opened.cluster.actor(opened.sandbox("crawler").id)
    crawler.visit(1).result(timeout=30)
    pages = {f"/page/{number}": "GONE" for number in range(3)}
    assert crawler.report().result(timeout=30) == (re.IGNORECASE | re.MULTILINE, pages)


def test_restarted_actor_calls_the_actor_that_replaced_its_namesake(opened: Opened):
    desk = opened.cluster.actor(opened.sandbox("desk").id)
    assert desk.order(3).result(timeout=30) == 90


def test_pending_stored_calls_arrive_and_delivered_ones_do_not_repeat(opened: Opened):
    cluster = opened.cluster
    payer, payee = (cluster.actor(opened.sandbox(name).id) for name in ("payer", "payee"))
    purse = type(opened.sandbox("absent").get_state("actor"))
    absent = cluster.actor(purse, name="absent", durable=True, if_exists="replace")
    assert payer.cancel_last().result(timeout=30)
    payer.pay(payee, 5)
    cluster.wait_for_deliveries(timeout=60)
    assert (payee.deposits, absent.deposits) == ([1, 5], [2, "drei ☕"])


def test_failed_calls_can_be_retried_and_a_discarded_one_stays_gone(opened: Opened):
    vault = opened.cluster.actor(opened.sandbox("vault").id)
    vault.open().result(timeout=30)
    failed = opened.cluster.failed_calls(vault)
    assert [call.retry() for call in failed] == [True, True]
    wait_until(lambda: len(vault.deposits) == 2)
    assert vault.deposits == [2, "vier ☕"]
    assert not opened.cluster.failed_calls(vault)


def test_a_collection_keeps_its_entities_and_their_timers(opened: Opened):
    opened.sandbox("wallets-1-of-3")
    wallets = opened.cluster.actors("wallets")
    assert set(wallets.keys()) == {*range(39), "Zoë", "gifts", *(f"shop-{number}" for number in range(4))}
    assert wallets[1].balance == 92
    assert wallets["shop-3"].balance == 100 + sum(range(3, 40, 4))
    assert wallets[5].keep().result(timeout=30)


def test_the_failed_call_and_timer_of_an_entity_can_be_retried(opened: Opened):
    opened.sandbox("wallets-1-of-3")
    wallets = opened.cluster.actors("wallets")
    wallet = wallets["Zoë"]
    wallet.freeze(False).result(timeout=30)
    assert [call.retry() for call in opened.cluster.failed_calls(wallets)] == [True, True]
    wait_until(lambda: (wallet.balance, wallet.statements) == (107, 1))
    assert not opened.cluster.failed_calls(wallets)


def test_a_kept_method_of_a_proxy_makes_direct_and_stored_calls(opened: Opened):
    cluster = opened.cluster
    donor, charity = (cluster.actor(opened.sandbox(name).id) for name in ("donor", "charity"))
    gifts = cluster.actors("wallets")["gifts"]
    donor.give(2).result(timeout=30)
    donor.promise(4).result(timeout=30)
    wait_until(lambda: (charity.deposits, gifts.balance) == ([1, 2, 4], 107))


def test_a_checkpoint_during_a_method_has_none_of_its_changes(opened: Opened):
    cashier = opened.cluster.actor(opened.sandbox("cashier").id)
    sales = {1: ["ann"], 2: ["Zoë"]}
    variables = (2, {"tea": 3}, False, "Zoë", ["ann", "Zoë"])
    assert cashier.report().result(timeout=30) == (sales, 0, variables)

    cashier.open().result(timeout=30)
    assert [call.retry() for call in opened.cluster.failed_calls(cashier)] == [True]
    wait_until(lambda: cashier.takings)
    cashier.sell("bob").result(timeout=30)
    variables = (3, {"tea": 3}, False, "bob", ["ann", "Zoë", 3, "bob"])
    assert cashier.report().result(timeout=30) == (sales | {3: ["bob"]}, 3, variables)


def test_a_checkpoint_during_an_await_has_only_the_changes_of_other_entities(opened: Opened):
    opened.sandbox("tabs-0-of-1")
    tabs = opened.cluster.actors("tabs")
    assert tabs["ann"].report().result(timeout=30) == (3, {"tea": 3})
    assert tabs["bob"].report().result(timeout=30) == (4, {"cake": 4})


def test_overdue_timer_fires_and_distant_timer_stays(opened: Opened):
    hall = opened.cluster.actor(opened.sandbox("hall").id)
    wait_until(lambda: hall.timers().result(timeout=30)[0])
    rung, distant = hall.timers().result(timeout=30)
    assert rung == ["overdue"]
    assert distant > time.time() + 365 * 86400


def test_a_supervisor_has_its_options(opened: Opened):
    tree = opened.sandbox("shop").tree()
    assert (tree.strategy, tree.max_restarts) == ("one_for_one", 7)


def test_a_group_has_its_strategy(opened: Opened):
    assert opened.cluster.group("web").strategy == "rest_for_one"


def test_a_group_has_its_members_in_their_order(opened: Opened):
    assert [opened.sandbox(id).info().group for id in ("front", "back")] == ["web", "web"]
    assert opened.cluster.group("web").members == ("front", "back")


def test_history_is_complete_and_continues(opened: Opened):
    if opened.stored.name == "bucket":
        pytest.skip("a bucket holds no journal")
    events = history()
    assert [event["seq"] for event in events] == list(range(1, len(events) + 1))
    assert [event["kind"] for event in events].count("cluster_started") == 2 + (
        opened.stored.name == MOVED.name
    )
    (moved,) = (event["detail"] for event in history("--sandbox", "front", "--kind", "sandbox_moved"))
    assert moved["source"] != moved["target"]


@pytest.mark.parametrize(
    "release", [release for release in RELEASES if (release / "folder").exists()], ids=lambda path: path.name
)
def test_the_folder_of_a_closed_cluster_reopens(release: Path, tmp_path: Path):
    folder = shutil.copytree(release / "folder", tmp_path / "folder")
    if read(release / "recorded.json")["python"] != PYTHON:
        declare_folder(folder)
    with sl.Cluster(nodes=2, state_dir=folder) as cluster:
        assert cluster.sandbox(IMPORTED).call("Counter", "report", timeout=30)["value"] == 3
        assert cluster.actor("notes").add("more").result(timeout=30) == ["tea ☕", "more"]


def history(*options: str) -> list[dict[str, Any]]:
    done = CliRunner().invoke(main, ["history", "--json", *options], catch_exceptions=False)
    events: list[dict[str, Any]] = json.loads(done.stdout)
    return events
