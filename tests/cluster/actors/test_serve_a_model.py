"""The service of the example "Serve a model", with a small model in place of the download."""

import subprocess
import sys
import time
import zlib
from types import SimpleNamespace

import pytest

import superlearner as sl
from superlearner.testing import VirtualCluster
from tests.support.manual_kit import ROOT, blocks

PAGE = ROOT / "docs" / "examples.md"
_, SERVICE = blocks(PAGE, "python", "Serve a model")
#: Loading finishes only once three processes have begun it.
MODEL_WITH_BARRIER = """
import os, threading, time

class Model:
    def __init__(self, folder):
        self.session = (n for n in ())  # cannot be pickled, as a model's session
        (folder / str(os.getpid())).touch()
        while len(os.listdir(folder)) < 3:
            time.sleep(0.01)

    def encode(self, texts):
        time.sleep(0.05)
        return [len(text) for text in texts]
"""


class Model:
    def __init__(self, folder):
        self.session = zlib.compressobj()  # cannot be pickled, as a model's session

    def encode(self, texts):
        time.sleep(1)
        return [len(text) for text in texts]


@pytest.mark.full
def test_replicas_load_concurrently_and_no_task_fails_when_a_node_is_killed(tmp_path):
    (tmp_path / "minilm").mkdir()
    (tmp_path / "model.py").write_text(MODEL_WITH_BARRIER, "utf-8")
    (tmp_path / "serve.py").write_text(SERVICE, "utf-8")
    done = subprocess.run(
        [sys.executable, "serve.py"], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert [done.stdout] == blocks(PAGE, "text", "Serve a model"), done.stderr
    assert "superlearner:" not in done.stderr
    assert len(list((tmp_path / "minilm").iterdir())) == 4


def test_interrupted_calls_succeed_on_another_node(monkeypatch):
    monkeypatch.setitem(sys.modules, "model", SimpleNamespace(Model=Model))
    service = {"__name__": "serve"}
    exec(SERVICE, service)
    with VirtualCluster(nodes=3) as cluster:
        replica = cluster.actor(service["Embedder"], "minilm", durable=True, node="alpha")
        calls = [replica.embed(["a" * length]) for length in range(3)]
        cluster.sleep(0.5)
        assert not any(call.done() for call in calls)
        cluster.chaos.kill_node("alpha")
        assert [call.result() for call in calls] == [[0], [1], [2]]


def test_an_unpicklable_model_is_pointed_to_the_recipe():
    with VirtualCluster(nodes=1) as cluster:
        with pytest.raises(sl.NotDurable, match=r"__reduce__.*Serve a model"):
            cluster.actor(Model, "minilm", durable=True)
        cluster.actor(Model, "minilm", name="model", durable=False)
        cluster.sleep(5)
        (alert,) = (alert for alert in cluster.alerts() if alert.sandbox == "model")
        assert "__reduce__" in alert.summary
        assert "Serve a model" in alert.summary
