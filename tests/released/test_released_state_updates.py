"""A state directory of a release is changed by the present version, and opened once more."""

import shutil
from pathlib import Path

import pytest

import superlearner as sl
from tests.released.write_folder import Notes
from tests.released.write_state import Account, Upgraded
from tests.support.released.declaration import declare_state
from tests.support.released.record import PYTHON
from tests.support.released.releases import RELEASES, read
from tests.support.released.stored import kill_everything, running

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]


@pytest.mark.parametrize("release", RELEASES, ids=lambda folder: folder.name)
@pytest.mark.full_after(1)
def test_changes_to_old_state_survive_another_crash(release: Path, tmp_path: Path):
    state = shutil.copytree(release / "state", tmp_path / "state")
    ledgers = "shop", "safe", "back"
    with running(state) as cluster:
        if read(release / "recorded.json")["python"] != PYTHON:
            declare_state("front", *ledgers)
        assert cluster.sandbox("bare").call("Counter", "increment", timeout=30) == 4
        totals = [cluster.sandbox(id).call("ledger", ("book", "more", 10), timeout=30) for id in ledgers]
        cluster.create_sandbox("new", "superlearner.cli.demo_app:Counter").call("Counter", "increment")
        for id in ("bare", "new", *ledgers):
            cluster.sandbox(id).checkpoint()
        cluster.destroy_sandbox("pool")
        kill_everything()
    with running(state) as cluster:
        assert cluster.sandbox("bare").call("Counter", "increment", timeout=30) == 5
        assert cluster.sandbox("new").call("Counter", "increment", timeout=30) == 2
        assert [cluster.sandbox(id).call("ledger", "all", timeout=30)["total"] for id in ledgers] == totals
        assert "pool" not in {info.id for info in cluster.sandboxes()}


@pytest.fixture
def plain_by_default() -> Path:
    """The last release whose actors were not durable by default."""
    (release,) = (folder for folder in RELEASES if folder.name == "0.10.0")
    return release


def test_a_plain_actor_of_a_release_becomes_durable_only_by_a_reload(
    plain_by_default: Path, tmp_path: Path, caplog: pytest.LogCaptureFixture
):
    state = shutil.copytree(plain_by_default / "state", tmp_path / "state")
    with running(state) as cluster:
        declare_state("durable", "large", "upgraded")
        with pytest.raises(sl.SandboxExists, match='if_exists="reload"'):
            cluster.actor(Account, 150_000, name="large")
        cluster.actor(Account, 150_000, name="large", get_if_exists=True)
        assert "'large' already exists, and is not durable" in caplog.text

        large = cluster.actor(Account, 150_000, name="large", if_exists="reload")
        upgraded = cluster.actor(Upgraded, name="upgraded", if_exists="reload")
        assert [actor.book("more").result(timeout=30) for actor in (large, upgraded)] == [2, 2]
        kill_everything()
    with running(state) as cluster:
        lines = ["tea ☕ für Zoë", "more"]
        assert cluster.actor("large").report().result(timeout=30) == (lines, 300_000)
        assert cluster.actor("upgraded").report().result(timeout=30) == ("upgraded", lines)


def test_a_plain_actor_in_the_folder_of_a_release_becomes_durable(plain_by_default: Path, tmp_path: Path):
    folder = shutil.copytree(plain_by_default / "folder", tmp_path / "folder")
    with sl.Cluster(nodes=2, state_dir=folder) as cluster:
        notes = cluster.actor(Notes, name="notes", if_exists="reload")
        notes.add("more").result(timeout=30)
        cluster.chaos.kill_sandbox("notes")
        assert notes.add("last").result(timeout=60) == ["tea ☕", "more", "last"]
