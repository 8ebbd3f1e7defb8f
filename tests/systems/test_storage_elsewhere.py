"""A state directory works on each system, and moves between them."""

import sys

import pytest

from tests.support.systems.system_kit import System

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

OPEN = """
import os, sys, threading
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.spec import GroupSpec, SandboxSpec

IDS = ["shop", "Shop", "SHOP", "aux", "NUL", "7"]
directory, files = StateDirectory("state"), CheckpointFiles("state")
directory.lock()

def version(id, seq=1):
    return CheckpointVersion.of(id, 1, seq, id.encode() + bytes(range(256)))
"""
WRITE = """
for id in IDS:
    directory.save_sandbox(SavedSandbox(SandboxSpec(id), 1))
    directory.save_group(SavedGroup(GroupSpec(id)))
    files.put(version(id), 1, sync=True)
directory.close()
assert not directory.unsynced()
"""
READ_AND_FORGET = """
while IDS:
    assert sorted(directory.ids()) == sorted(IDS)
    for saved in (directory.load_sandboxes(), directory.load_groups()):
        assert sorted(one.spec.id for one in saved) == sorted(IDS)
    for id in IDS:
        assert [one.payload for one in files.others(id, ())] == [version(id).payload]
    id = IDS.pop(len(IDS) % 2 - 1)
    for _ in range(2):  # the second time must not hit a namesake
        directory.forget(id, None)
        directory.forget_group(id)
directory.close()
"""
WHILE_OPEN = """
directory.lock()
with open("state/sandboxes/shop/1-1.checkpoint", "rb"):
    for seq in range(2, 6):
        files.put(version("shop", seq), 1, sync=True)
files.trim("shop", 1)
assert [one.seq for one in directory.checkpoints("shop")] == [5]

threading.Timer(0.1, open("state/sandboxes/shop/spec", "rb").close).start()
directory.save_sandbox(SavedSandbox(SandboxSpec("shop"), 2))
directory.close()
assert not directory.unsynced()
"""
REPLICAS = """
from superlearner.cluster.storage.local_replicas import LocalReplicas
from superlearner.sandbox.state_files import StateFolder

os.mkdir("replicas")
states = StateFolder(".")
first = LocalReplicas("replicas", states)
for id in IDS:
    first.put(version(id))
second = LocalReplicas("replicas", states)
for id in IDS:
    assert second.newest(id)[0].payload == version(id).payload
"""


@pytest.fixture
def linux(system):
    return System("Linux", sys.executable, system.folder, str(system.folder))


def test_similar_and_reserved_ids_move_from_linux_and_back(system, linux):
    for writer, reader in ((linux, system), (system, linux)):
        writer.script(OPEN + WRITE)
        for folder in ("state/sandboxes", "state/groups"):
            names = {path.name for path in (system.folder / folder).iterdir()}
            assert names == {"shop", "Shop+1", "SHOP+f", "aux+0", "NUL+7", "7"}
        reader.script(OPEN + READ_AND_FORGET)


def test_the_plain_names_of_earlier_releases_are_found(tmp_path):
    linux = System("Linux", sys.executable, tmp_path, str(tmp_path))
    linux.script(OPEN + WRITE)
    for path in list(tmp_path.glob("state/*/*+*")):
        path.rename(path.with_name(path.name.partition("+")[0]))
    linux.script(OPEN + READ_AND_FORGET)


def test_files_are_replaced_while_a_reader_has_them_open(system):
    system.script(OPEN + WRITE + WHILE_OPEN)


def test_the_next_worker_finds_the_replicas_of_similar_and_reserved_ids(system):
    system.script(OPEN + REPLICAS)


def test_a_synced_checkpoint_and_its_name_leave_the_drives_cache_on_macos(imitated_macos):
    count = """
events = []
sys.addaudithook(lambda event, _: events.append(event))
files.put(version("shop", 2), 1, sync=True)
print(events.count("F_FULLFSYNC"))
"""
    assert imitated_macos.script(OPEN + WRITE + count) == "2\n"
