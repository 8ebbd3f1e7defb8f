"""Reads the table of faults in docs/guarantees.md, injects each, and compares every cell with what happens.

There is a sandbox for each column. Its state is the word that the table uses if that state is the one that survives.
"""

import shutil
from contextlib import ExitStack, suppress
from functools import cached_property
from pathlib import Path

import pytest

import superlearner as sl
from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL, SIGSTOP
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.otp import GenServer, NoReply, Reply, child
from superlearner.sandbox.state_files import MIN_STATE_FILE_SIZE
from superlearner.testing.nemesis.workload import Poison
from tests.support.cluster.cluster_kit import awaiting, dask_by_hand, end, start_worker, wait_for_nodes
from tests.support.cluster.power_cut import cut_power, wait_synced, wait_until

LEVELS = {'`"interval"`': "interval", '`"reply"`': "reply"}
FAULTS = {}


def read_table():
    page = (Path(__file__).parents[3] / "docs" / "guarantees.md").read_text(encoding="utf-8")
    lines = page[page.index("| fault |") :].partition("\n\n")[0].splitlines()
    header, _, *rows = ([cell.strip() for cell in line.strip("|").split("|")] for line in lines)
    return {row[0]: dict(zip(header[1:], row[1:], strict=True)) for row in rows}


TABLE = read_table()


class NoteServer(GenServer):
    def init(self):
        return "fresh"

    def handle_call(self, word, sender, state):
        return NoReply(1 / 0) if word == "crash" else Reply(state, word or state)


class DictNoteServer(GenServer):
    def init(self):
        return sl.DurableDict(words=["fresh", bytes(MIN_STATE_FILE_SIZE)])

    def handle_call(self, word, sender, rows):
        before = rows["words"][0]
        rows["words"][0] = word or before
        return NoReply(1 / 0) if word == "crash" else Reply(before, rows)


class Note:
    word, server = "fresh", NoteServer

    def write(self, word, extra):
        self.word, self.extra = word, extra()

    def fail(self):
        raise ZeroDivisionError


class DictNote:
    """Keeps the word in a segment of a `DurableDict`, where it is changed in place."""

    server = DictNoteServer

    def __init__(self):
        self.rows = sl.DurableDict(words=["fresh", bytes(MIN_STATE_FILE_SIZE)])

    @property
    def word(self):
        return self.rows["words"][0]

    def write(self, word, extra):
        self.rows["words"][0], self.rows["extra"] = word, extra()

    fail = Note.fail


class Scene:
    """One sandbox per durability level, and the errors that their callers have seen."""

    def __init__(self, request, stack, note):
        self.request, self.stack, self.note = request, stack, note
        self.folder = request.getfixturevalue("tmp_path")
        self.ids, self.errors, self.server = {}, {}, None

    @cached_property
    def cluster(self):
        cluster = self.request.getfixturevalue("cluster")
        wait_until(lambda: [node.status for node in cluster.nodes()] == ["up"] * 3)
        self.stack.callback(lambda: self.each(cluster.destroy_sandbox))
        return cluster

    def use_plain_dask(self, *options):
        self.dask = self.stack.enter_context(ExitStack())
        address = self.dask.enter_context(dask_by_hand(self.folder, ["a", "b"], worker=options))
        self.cluster = self.stack.enter_context(sl.connect(address, state_dir=False))
        wait_until(lambda: len(self.cluster.nodes()) == 2)
        self.create()

    def create(self, server=None, extra=tuple, fsync=None, **options):
        self.server = server
        for number, (level, durability) in enumerate(LEVELS.items()):
            id = f"{self.request.getfixturevalue('fresh')}-{number}"
            checkpoint = sl.Checkpoint(every=None, durability=durability, fsync=fsync)
            if server is None:
                self.cluster.actor(self.note, name=id, checkpoint=checkpoint, **options)
            else:
                self.cluster.create_sandbox(id, server, checkpoint=checkpoint)
            self.ids[level], self.errors[id] = id, []
        self.write("older checkpoint")
        self.advance(extra)

    def advance(self, extra=tuple):
        self.write("last checkpoint", extra)
        self.write("kept", extra)

    def write(self, word, extra=tuple):
        for id in self.ids.values():
            if self.server is None:
                self.cluster.actor(id).write(word, extra).result(30)
            else:
                self.cluster.call(f"{id}/note", word, 30)
            if word != "kept":
                self.cluster.sandbox(id).checkpoint()

    def create_poisoned(self):
        marker = self.folder / "poison"
        marker.touch()
        self.create(extra=lambda: Poison(str(marker)))

    def kill_workers(self):
        pids = [node.pid for node in self.cluster.nodes()]
        for number in (SIGSTOP, SIGKILL):
            for pid in pids:
                send_signal(pid, number)

    def each(self, action):
        for id in self.ids.values():
            try:
                action(id)
            except sl.SuperlearnerError as error:
                self.errors[id].append(f"`{type(error).__name__}`")

    def read(self, id):
        try:
            if self.server is None:
                return self.cluster.actor(id).word
            return self.cluster.call(f"{id}/note", None, 30, idempotent=True)
        except sl.SuperlearnerError as error:
            return f"`{type(error).__name__}`"

    def alerts(self, id):
        with suppress(sl.ClusterClosed):
            return {
                alert.rule for alert in self.cluster.alerts() if alert.sandbox == id and is_about_state(alert)
            }
        return set()

    def outcome(self, level, expected):
        id = self.ids[level]
        self.read(id)  # a call in flight during the fault may have an unknown outcome
        word = self.read(id)
        with suppress(AssertionError):  # alerts follow their events asynchronously
            wait_until(lambda: self.alerts(id), timeout=20 if "alert" in expected else 0.05)
        alert = ["alert"] if self.alerts(id) else []
        return ", ".join([*self.errors[id], word, *alert])


def is_about_state(alert):
    """Leave out alerts about availability, such as a sandbox that waits for a worker."""
    return (
        alert.rule.endswith("_state")
        or "failed permanently" in alert.summary
        or "state is lost" in alert.summary
    )


def fault(row):
    return lambda inject: FAULTS.setdefault(row, inject)


@fault("An actor's method raises")
def method_raises(scene):
    scene.create()
    for id in scene.ids.values():
        with pytest.raises(ZeroDivisionError):
            scene.cluster.actor(id).fail().result()


@fault("A process crashes, without `recover=True`")
def process_crashes(scene, **options):
    scene.create(child(scene.note.server, id="note", name="note", **options))
    for id in scene.ids.values():
        with awaiting(
            scene.cluster, "sandbox_restarted" if options else "process_restarted", sandbox=id
        ) as back:
            with pytest.raises(sl.ProcessDied):
                scene.cluster.call(f"{id}/note", "crash", 30)
            back()


@fault("A process crashes, with `recover=True`")
def recovering_process_crashes(scene):
    process_crashes(scene, recover=True)


@fault("The sandbox's OS process is killed")
def sandbox_killed(scene):
    scene.create()
    scene.each(scene.cluster.chaos.kill_sandbox)


@fault("Its node is killed")
def node_killed(scene):
    scene.create(node="beta")
    scene.cluster.chaos.kill_node("beta")


@fault("Its node is cut off")
def node_cut_off(scene):
    scene.create(node="alpha")
    with (
        awaiting(scene.cluster, "node_lost", node="alpha") as lost,
        scene.cluster.chaos.partition([["alpha"], ["beta", "gamma"]]),
    ):
        lost()


@fault("It migrates")
def migration(scene):
    scene.create()
    scene.each(scene.cluster.migrate_sandbox)


@fault("It migrates, but the checkpoint does not load")
def unloadable_migration(scene):
    scene.create_poisoned()
    scene.each(scene.cluster.migrate_sandbox)


@fault("It is killed, and the checkpoint does not load")
def unloadable_restart(scene):
    scene.create_poisoned()
    scene.each(scene.cluster.chaos.kill_sandbox)


@fault("Its state becomes unpicklable, then it is killed")
def unpicklable(scene):
    scene.create()
    scene.each(lambda name: scene.cluster.actor(name).write("unsaved", lambda: (n for n in ())).result(30))
    scene.cluster.sandbox(scene.ids['`"interval"`']).checkpoint()  # in place of the periodic one
    wait_until(lambda: scene.alerts(scene.ids['`"interval"`']), timeout=20)
    scene.each(scene.cluster.chaos.kill_sandbox)


@fault("The scheduler and all workers are killed")
def scheduler_killed(scene):
    scene.create()
    scene.cluster.chaos.kill_scheduler()


@fault("The power fails")
def power_fails(scene, fsync=None):
    state, image = scene.folder / "state", scene.folder / "image"

    def synced(folder):
        in_background = LEVELS if fsync is False else ['`"interval"`']
        return [CheckpointFiles(folder).last_synced(scene.ids[level]) for level in in_background]

    def copied_between_syncs():
        scene.write("older checkpoint")
        scene.each(lambda name: wait_synced(state, name))
        before = synced(state)
        scene.advance()
        shutil.rmtree(image, ignore_errors=True)
        with suppress(shutil.Error):  # a sync has renamed a file
            return synced(shutil.copytree(state, image)) == before == synced(state)
        return False

    with sl.LocalSandboxManager(state_dir=state) as scene.cluster:
        scene.create(fsync=fsync)
        wait_until(copied_between_syncs)
    cut_power(image)
    scene.cluster = scene.stack.enter_context(sl.LocalSandboxManager(state_dir=image))


@fault("The power fails, with `fsync=False`")
def power_fails_without_fsync(scene):
    power_fails(scene, fsync=False)


@fault("No `state_dir`: nannies restart all workers")
def workers_restarted(scene):
    scene.use_plain_dask()
    wait_for_nodes(scene.cluster, 2)
    scene.kill_workers()


@fault("No `state_dir`: all workers are replaced")
def workers_replaced(scene):
    scene.use_plain_dask("--no-nanny")
    scene.kill_workers()
    scene.stack.callback(end, [start_worker(scene.folder, scene.cluster.address, "c", ["--no-nanny"])])


@fault("No `state_dir`: the scheduler stops")
def scheduler_stops(scene):
    scene.use_plain_dask("--no-nanny")
    scene.dask.close()


def test_every_row_has_a_fault_and_every_fault_a_row():
    assert list(TABLE) == list(FAULTS)


def cases():
    for row, inject in FAULTS.items():
        yield pytest.param(row, Note, id=inject.__name__)
        marks = () if inject in (power_fails, unpicklable, node_killed) else pytest.mark.full
        yield pytest.param(row, DictNote, id=f"{inject.__name__}-durable_dict", marks=marks)


@pytest.mark.slow
@pytest.mark.timeout(180)
@pytest.mark.parametrize(("row", "note"), list(cases()))
def test_table_matches_behaviour(row, note, request, caplog):
    with ExitStack() as stack:
        scene = Scene(request, stack, note)
        FAULTS[row](scene)
        assert {level: scene.outcome(level, cell) for level, cell in TABLE[row].items()} == TABLE[row]
        warned = " ".join(record.getMessage() for record in caplog.records if "state_warnings" in record.name)
        for id in scene.ids.values():
            assert (id in warned) == any(rule.endswith("_state") for rule in scene.alerts(id))
