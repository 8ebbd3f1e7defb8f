"""Moving a module changes neither what is written nor what loads."""

import pickle
import pickletools
import re
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

import superlearner as sl
from superlearner._util.stored_names import STORED_NAMES
from superlearner.otp.lowlevel import Pid, SandboxAddress, Sender, dumps
from superlearner.pickling.savepoints.pickler import Constants
from superlearner.pickling.savepoints.savepoint import Savepoint
from superlearner.sandbox.actors.steps.task import Task
from superlearner.sandbox.calls.actor_messages import Invoke
from superlearner.sandbox.calls.deduplication import OnceSender
from superlearner.sandbox.payloads import payload
from superlearner.testing import VirtualCluster
from tests.support.released.record import record_state
from tests.support.released.stored import running

#: The modules that this version's stored data names. Each must stay importable: if its file moves, follow
#: `superlearner._util.stored_names`. A new one is a new format.
WRITTEN = {
    "cli.demo_app",
    "cluster.client.actor",
    "cluster.client.collection",
    "core.childspec",
    "core.spec",
    "otp._class_data",
    "otp._classes.read_only",
    "otp._code_pickler",
    "otp._gateway",
    "otp._pid",
    "otp._process",
    "otp._state.durable_dict",
    "otp._state.layouts",
    "otp.genserver",
    "otp.messages",
    "pickling.classes.named_objects",
    "pickling.classes.type_parameters",
    "pickling.objects.array_views",
    "pickling.objects.dict_savepoint",
    "pickling.objects.locks",
    "pickling.objects.own_functions",
    "pickling.objects.savepoint",
    "sandbox.actors.steps.task",
    "sandbox.host.actor",
    "sandbox.host.deduplication",
    "sandbox.host.outbox",
    "sandbox.host.shard",
    "sandbox.host.shard_server",
    "sandbox.host.timers",
    "sandbox.pickling.by_value",
}


def modules_in(data: bytes) -> set[str]:
    return {name.decode() for name in re.findall(rb"superlearner\.([a-z_]+(?:\.[a-z_]+)*)", data)}


def rarely_stored() -> bytes:
    """Return what a checkpoint has only at certain moments, or if users keep it, and what a digest covers."""
    pid = Pid.of("alpha", "shop", 1)
    savepoint = Savepoint([sl.DurableDict(a=1)], Constants())
    kept = [Sender(pid), OnceSender("order-1", None, pid), SandboxAddress("shop", pid), sl.read_only]
    kept.append(Task("abs", (-1,), abs, "abs-1", 0, 0.0, {}))
    weights = np.zeros(2)
    kept += [weights, weights[:1]]
    type Amount = int
    kept.append(payload.dumps(Amount))
    return dumps([savepoint, *kept, Invoke("pay", b"", 0)])


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_a_state_with_every_feature_names_the_listed_modules(tmp_path: Path):
    record_state(tmp_path)
    files = [path for path in (tmp_path / "state").rglob("*") if path.is_file()]
    found = modules_in(rarely_stored()).union(*(modules_in(path.read_bytes()) for path in files))
    with running(tmp_path / "state") as cluster:  # which also removes what the killed cluster has left
        assert cluster.actor("doorman").admits("door 18", 17).result(timeout=60) is False
    assert sorted(found) == sorted(WRITTEN)


@pytest.mark.slow
def test_each_stored_name_imports_its_module_in_a_new_process():
    program = f"""
from importlib import import_module
for stored, current in {STORED_NAMES}.items():
    assert import_module(f"superlearner.{{stored}}") is import_module(f"superlearner.{{current}}"), stored
"""
    subprocess.run([sys.executable, "-c", program], check=True)


class Purse:
    def deposit(self, amount):
        return amount


def test_a_kept_method_of_a_proxy_is_stored_without_code():
    with VirtualCluster() as cluster:
        purse = cluster.actor(Purse, name="purse")
        pickled = dumps(purse.deposit)
        assert "_make_function" not in {argument for _, argument, _ in pickletools.genops(pickled)}
        assert pickle.loads(pickled) == purse.deposit
        assert pickle.loads(pickled)(3).result() == 3
