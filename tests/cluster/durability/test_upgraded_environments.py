"""Real clusters that restart after a package or Python has changed."""

import os
import subprocess
import sys
import uuid
from contextlib import contextmanager

import pytest

import superlearner as sl
from superlearner.cluster.storage.bucket import Bucket
from tests.support.cluster.cluster_kit import dask_by_hand
from tests.support.cluster.power_cut import wait_until
from tests.support.cluster.s3_kit import BUCKET, options
from tests.support.manual_kit import ROOT, blocks
from tests.support.pace import scaled

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

ROWS = "class Row(bytes): pass"
METERS = """
from superlearner.otp import GenServer

class Meter(GenServer):
    version = {unit!r}

    def init(self):
        return 2

    def code_change(self, old_version, minutes):
        return minutes * 60
"""


def store_class():
    class Store:
        def __init__(self):
            self.rows = []
            self.index = sl.DurableDict()

        def fill(self, count):
            from rows import Row

            self.rows = [Row(os.urandom(1000)) for _ in range(count)]
            self.index.update((number, os.urandom(1000)) for number in range(count))

        def sizes(self):
            return len(self.rows), len(self.index)

    return Store


@pytest.fixture
def library(tmp_path, monkeypatch):
    """Stands for the workers' site-packages."""
    folder = tmp_path / "library"
    folder.mkdir()
    monkeypatch.syspath_prepend(folder)
    monkeypatch.setenv("PYTHONPATH", str(folder), prepend=os.pathsep)
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")
    yield folder
    sys.modules.pop("meters", None)


@pytest.fixture(params=["directory", pytest.param("bucket", marks=pytest.mark.full)])
def storage(request, tmp_path):
    if request.param == "directory":
        return {"state_dir": tmp_path / "state"}
    endpoint = request.getfixturevalue("s3_endpoint")
    return {"state_dir": f"s3://{BUCKET}/{uuid.uuid4().hex}", "storage_options": options(endpoint)}


def segments(state_dir, storage_options=None):
    names = Bucket(state_dir, storage_options).keys("sandboxes") if storage_options else state_dir.rglob("*")
    return [name for name in names if str(name).endswith(".segment")]


@contextmanager
def run_of(folder, storage):
    with dask_by_hand(folder, ["alpha"]) as address, sl.connect(address, **storage) as cluster:
        yield cluster


def test_states_survive_a_missing_module_and_an_upgraded_package(tmp_path, library, storage):
    (library / "rows.py").write_text(ROWS)
    (library / "meters.py").write_text(METERS.format(unit="minutes"))
    with run_of(tmp_path, storage) as cluster:
        cluster.create_sandbox(
            "meter", "meters:Meter", checkpoint=sl.Checkpoint(durability="reply")
        ).checkpoint()
        for name in ("store", "unwanted"):
            cluster.actor(store_class(), name=name, durable=False).fill(500).result(scaled(60))
        (library / "rows.py").unlink()
        for name in ("store", "unwanted"):
            with pytest.raises(sl.SandboxFailed, match="No module named 'rows'"):
                cluster.sandbox(name).restart()

    (library / "rows.py").write_text(ROWS)
    (library / "meters.py").write_text(METERS.format(unit="time in seconds"))
    with run_of(tmp_path, storage) as cluster:
        cluster.sandbox("meter").checkpoint()
        cluster.sandbox("meter").restart()
        assert cluster.sandbox("meter").get_state("Meter") == 120

        cluster.sandbox("store").restart()
        assert cluster.actor("store").sizes().result(scaled(60)) == (500, 500)

        cluster.destroy_sandbox("store")
        assert segments(**storage)
        cluster.destroy_sandbox("unwanted")
        wait_until(lambda: not segments(**storage))


SCRIPT = """
import dataclasses
import superlearner as sl

@dataclasses.dataclass
class Order:
    item: str

class Shop:
    def __init__(self):
        self.orders = sl.DurableDict()

    def add(self, item):
        self.orders[len(self.orders)] = Order(item)

    def has(self, item):
        return Order(item) in self.orders.values()

cluster = sl.connect(nodes=1)
"""


@pytest.mark.full
def test_recipe_for_a_new_python(tmp_path, monkeypatch):
    """Set SUPERLEARNER_TEST_OTHER_PYTHON to another version that has superlearner; by default, both are this one."""
    old = sys.executable
    new = os.environ.get("SUPERLEARNER_TEST_OTHER_PYTHON", old)
    export, load = (block for block in blocks(ROOT / "docs/reloading.md", "python") if "shop.pickle" in block)
    monkeypatch.setenv("SUPERLEARNER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("SUPERLEARNER_RUNTIME_DIR", str(tmp_path / "run"))

    def run(*command):
        subprocess.run(command, cwd=tmp_path, timeout=scaled(120), check=True)

    def run_script(python, source):
        (tmp_path / "script.py").write_text(SCRIPT + source)
        run(python, "script.py")

    running = old
    try:
        run_script(old, "cluster.actor(Shop, name='shop', durable=True).add('book').result()")
        run_script(old, export)
        assert b"cloudpickle" not in (tmp_path / "shop.pickle").read_bytes()
        run(old, "-m", "superlearner", "stop", "--yes", "--keep")
        running = new
        run_script(new, f"{load}cluster.sandbox('shop').restart()\nassert shop.has('book').result()")
    finally:
        run(running, "-m", "superlearner", "stop", "--yes")
