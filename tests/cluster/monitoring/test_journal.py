"""An unwritable or damaged journal does not affect the cluster."""

import asyncio
import contextlib
import os
import sqlite3
import subprocess
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.cluster.control import recorder as module
from superlearner.cluster.control.recorder import Recorder
from superlearner.cluster.local.launch import stop_daemon
from superlearner.cluster.storage import journal as journals
from superlearner.cluster.storage.connection_file import find_connection
from superlearner.cluster.storage.journal import Journal, read_journal
from superlearner.core.health.alerts import AlertManager
from superlearner.core.history import Event
from superlearner.core.redaction import for_reader
from tests.support.cluster.apps import Counter
from tests.support.cluster.cluster_kit import awaiting


@pytest.fixture
def small_disk(tmp_path):
    """A file system of 8 MiB."""
    folder = tmp_path / "small"
    folder.mkdir()
    done = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", "size=8m", "tmpfs", str(folder)], capture_output=True, check=False
    )
    if done.returncode:
        pytest.skip("mounting a file system takes root")
    yield folder
    subprocess.run(["umount", "-l", str(folder)], check=True)


@pytest.fixture(autouse=True)
def impatient(monkeypatch):
    monkeypatch.setattr(module, "RETRY_DELAY", 0.01)


class Heard:
    """Publishes to the test."""

    def __init__(self):
        self.events = []
        self._news = asyncio.Event()

    def __call__(self, event):
        self.events.append(event)
        self._news.set()

    def count(self, kind):
        return sum(event.kind == kind for event in self.events)

    async def hear(self, kind):
        async with asyncio.timeout(10):
            while not self.count(kind):
                self._news.clear()
                await self._news.wait()
        return next(event for event in self.events if event.kind == kind)


def fill(file):
    """Fill the file's disk to the last page."""
    with contextlib.suppress(OSError), file.open("wb", buffering=0) as hole:
        while True:
            hole.write(b"x" * 4096)


def numbers(path):
    return [event.seq for event in read_journal(path)]


def test_on_a_full_disk_events_stay_in_memory_and_are_written_later(small_disk):
    async def main():
        heard = Heard()
        recorder = Recorder(str(small_disk / "journal.sqlite"), 10_000, heard)
        recorder.record(Event("before"))
        fat = small_disk / "fat"
        fill(fat)
        for _ in range(500):
            recorder.record(Event("meanwhile", detail={"text": "y" * 200}))
        assert heard.count("meanwhile") == 500
        assert heard.count("journal_failed") == 1
        failed = await heard.hear("journal_failed")
        assert "full" in failed.reason or "I/O" in failed.reason
        fat.unlink()
        recovered = await heard.hear("journal_recovered")
        assert recovered.detail["missing"] == 0
        assert recovered.detail["written"] > 0
        recorder.close()
        return [event.seq for event in heard.events]

    published = asyncio.run(main())
    assert published == list(range(1, len(published) + 1))
    assert numbers(small_disk / "journal.sqlite") == published


def test_deleted_file_is_recreated_from_memory(tmp_path):
    path = tmp_path / "journal.sqlite"

    async def main():
        heard = Heard()
        recorder = Recorder(str(path), 3, heard)
        for kind in ("one", "two", "three", "four"):
            recorder.record(Event(kind))
        for file in tmp_path.iterdir():
            file.unlink()
        recorder.record(Event("five"))
        assert heard.count("journal_failed") == 1
        recovered = await heard.hear("journal_recovered")
        recorder.close()
        return recovered

    recovered = asyncio.run(main())
    assert recovered.detail["missing"] == 3  # the log keeps three: four, five and the failure
    assert numbers(path) == [4, 5, 6, 7]


def test_unopenable_journal_does_not_block_start(tmp_path):
    path = tmp_path / "folder" / "journal.sqlite"

    async def main():
        heard = Heard()
        recorder = Recorder(str(path), 10, heard)
        recorder.record(Event("one"))
        path.parent.mkdir()
        await heard.hear("journal_recovered")
        recorder.close()

    asyncio.run(main())
    assert numbers(path) == [1, 2, 3]


def damage(path):
    """Overwrite a journal that has several pages; return the bytes."""
    path.write_bytes(b"SQLite format 3\0" + os.urandom(path.stat().st_size))
    return path.read_bytes()


def test_a_start_sets_a_damaged_journal_aside_and_begins_a_new_one(tmp_path):
    path = tmp_path / "journal.sqlite"
    with contextlib.closing(Journal(path)) as journal:
        journal.append(Event("one", 1))
    found = damage(path)

    async def main():
        heard = Heard()
        recorder = Recorder(str(path), 10, heard)
        assert recorder.failure is None, "it can be written"
        recorder.record(Event("two"))
        recorder.close()
        return heard.events

    failed, recovered, _ = asyncio.run(main())
    assert (failed.kind, recovered.kind) == ("journal_failed", "journal_recovered")
    assert Path(failed.detail["set_aside"]).read_bytes() == found
    assert [event.kind for event in read_journal(path)] == ["journal_failed", "journal_recovered", "two"]


def test_a_journal_that_is_damaged_while_it_cannot_be_written_is_set_aside(tmp_path):
    path = tmp_path / "folder" / "journal.sqlite"

    async def main():
        heard = Heard()
        recorder = Recorder(str(path), 10, heard)
        path.parent.mkdir()
        path.write_bytes(b"no journal" * 100)
        await heard.hear("journal_recovered")
        recorder.close()

    asyncio.run(main())
    assert numbers(path) == [1, 2]


def test_two_histories_are_never_mixed(tmp_path):
    path = tmp_path / "folder" / "journal.sqlite"

    async def main():
        heard = Heard()
        recorder = Recorder(str(path), 10, heard)
        path.parent.mkdir()
        other = Journal(path)
        other.append(Event("another cluster", 1))
        other.close()
        await asyncio.sleep(0.1)  # there is no event for something that does not happen
        recorder.close()
        assert [event.kind for event in heard.events] == ["journal_failed"]

    asyncio.run(main())
    assert numbers(path) == [1]


def test_next_cluster_continues_numbering(tmp_path):
    path = str(tmp_path / "journal.sqlite")

    async def main():
        for _ in range(2):
            recorder = Recorder(path, 10, Heard())
            recorder.record(Event("started", detail={"odd": {b"key": os.sep, "path": Path("x")}}))
            recorder.close()

    asyncio.run(main())
    assert numbers(path) == [1, 2]


@pytest.mark.slow
@pytest.mark.full
def test_cluster_runs_with_unwritable_journal(small_disk, monkeypatch):
    monkeypatch.setenv("SUPERLEARNER_STATE_DIR", str(small_disk))
    try:
        with sl.connect(nodes=1) as cluster:
            seqs = suffer(cluster, small_disk / "fat")
    finally:
        stop_daemon(find_connection())
    written = numbers(small_disk / "journal.sqlite")
    assert written[: len(seqs)] == seqs == list(range(1, len(seqs) + 1))


def suffer(cluster, fat):
    """Use the cluster while its disk is full and after that; return the numbers of its events."""
    fill(fat)
    with awaiting(cluster, "journal_failed") as failed:
        sandbox = cluster.create_sandbox("shop", Counter, checkpoint=sl.Checkpoint(every=None))
        for _ in range(100):
            sandbox.restart()  # until the last page of the journal is full
            if cluster.events(kind="journal_failed"):
                break
        failed()
    cluster.chaos.kill_sandbox("shop")
    assert [child.type for child in sandbox.tree().children] == ["worker"]
    with awaiting(cluster, "journal_recovered") as recovered:
        fat.unlink()
        assert recovered().detail["missing"] == 0
    return [event.seq for event in cluster.events()]


def test_the_newest_samples_stay_in_the_file_and_older_files_have_none(tmp_path, monkeypatch):
    monkeypatch.setattr(journals, "KEPT", 10)
    monkeypatch.setattr(journals, "_SWEEP", 5)
    journal = Journal(tmp_path / "journal.sqlite")
    for at in range(1, 101):
        journal.add_sample([float(at), "alpha", [1.5, 2**26, None, 0.001], {"shop": [7_000_000]}])
    journal.close()
    history = sl.open_history(tmp_path)
    assert [sample["at"] for sample in history.metrics()["alpha"]] == list(range(91, 101))
    (last,) = history.metrics(since=99.0)["alpha"]
    assert (last["network"], last["sandboxes"]["shop"]["calls"]) == (None, 0)
    with contextlib.closing(sqlite3.connect(history.path)) as database:
        database.execute("DROP TABLE samples")
    assert history.metrics() == {}


def test_a_reader_sees_no_exit_reason_that_an_earlier_release_recorded(tmp_path):
    secret = "('refused', Login(password='moonlight'))"
    alert = {"id": "sandbox_failure-1", "rule": "sandbox_failure", "severity": "critical", "since": 1.0}
    events = [
        Event("process_exited", 1, sandbox="db", node="a", reason=secret, detail={"traceback": secret}),
        Event("host_exited", 2, sandbox="db", reason="shutdown", detail={"because": secret}),
        Event("group_failed", 3, reason=secret),
        Event("alert_firing", 4, sandbox="db", reason=secret, detail=alert),
        Event("node_lost", 5, node="a", reason="it has left"),
        Event("cluster_stopped", 6),
        Event("process_exited", 7, sandbox="db", reason="of this release"),
    ]
    path = tmp_path / "journal.sqlite"
    with contextlib.closing(Journal(path)) as journal:
        journal.append(*events)
    with contextlib.closing(sqlite3.connect(path)) as database, database:
        database.execute("UPDATE events SET event = json_remove(event, '$.reason_code') WHERE seq < 7")
    with contextlib.closing(Journal(path)) as journal:
        recalled = journal.recall(100)
    alerts = AlertManager()
    alerts.restore(recalled)

    assert [event.reason for event in recalled] == [event.reason for event in events]
    assert [event.reason for event in for_reader(recalled)[4:]] == ["it has left", None, "of this release"]
    assert "moonlight" not in repr(for_reader([recalled, list(read_journal(path)), alerts.active]))
