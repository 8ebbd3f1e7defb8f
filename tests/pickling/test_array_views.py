"""A NumPy view that the user's own object holds stays a view; one inside a library's object becomes a copy."""

import pickle
from unittest.mock import Mock

import numpy as np
import pandas as pd
import pytest

import superlearner as sl
from superlearner.otp.lowlevel import dumps
from superlearner.pickling.objects import array_views
from superlearner.testing import VirtualCluster

VIEWS = {
    "slice": lambda whole: whole[1:],
    "column": lambda whole: whole[:, 2],
    "reversed": lambda whole: whole[::-1, ::2],
    "transposed": lambda whole: whole.T,
    "flat": lambda whole: whole.reshape(-1, order="A"),
    "view of a view": lambda whole: whole[1:][1:],
    "bytes": lambda whole: whole.reshape(-1, order="A").view("u1")[8:],
    "broadcast": lambda whole: np.broadcast_to(whole[0], (2, 4)),
}


@pytest.mark.parametrize("order", ["C", "F"])
@pytest.mark.parametrize("dtype", ["f8", "M8[s]"])
@pytest.mark.parametrize("view", VIEWS.values(), ids=VIEWS)
def test_a_view_follows_its_array_after_several_restores(view, dtype, order):
    whole = np.arange(12).reshape(3, 4).astype(dtype, order=order)
    state = {"views": [view(whole)], "whole": whole}
    for _ in range(3):
        state = pickle.loads(dumps(state))
        state["whole"][...] = state["whole"][::-1] + np.ones_like(
            whole, dtype="m8[s]" if "M" in dtype else dtype
        )
        (restored,) = state["views"]
        assert np.array_equal(restored, view(state["whole"]))
        assert restored.flags.writeable == view(whole).flags.writeable


def test_a_view_does_not_bring_an_array_that_the_state_lacks():
    whole = np.zeros(100_000)
    assert len(dumps([whole[:10], whole[5:15]])) < 1000


class Sample:
    def __init__(self):
        self.whole = np.zeros(100_000)
        self.head = self.whole[:4]

    def __getstate__(self):
        return {"head": self.head}


def test_a_view_does_not_bring_an_array_that_getstate_leaves_out():
    assert len(dumps(Sample())) < 10_000


def test_the_rows_of_a_matrix_that_the_state_lacks_are_not_compared_in_pairs(monkeypatch):
    span = Mock(wraps=array_views._span)
    monkeypatch.setattr(array_views, "_span", span)
    dumps(list(np.zeros((100, 2))))
    assert span.call_count == 100


def test_a_frame_does_not_write_through_to_its_source():
    values = np.zeros(3)
    frame = pd.DataFrame({"n": values}, copy=False)
    values, frame, column = pickle.loads(dumps([values, frame, frame["n"]]))
    frame.loc[0, "n"] = 1
    assert (values.sum(), column.sum()) == (0, 0)


SHARED = np.zeros(2)


class Layer:
    def __init__(self, weights):
        self.weights = weights


class Model:
    def __init__(self, key=None):
        self.weights = np.zeros(4)
        self.layers = [Layer(self.weights[:2]), Layer(self.weights[2:])]
        self.uploads = 0

    def step(self):
        self.weights += 1
        return float(sum(layer.weights.sum() for layer in self.layers))

    def plan(self):
        sl.call_later(0, self.upload)

    def upload(self):
        self.uploads += 1
        self.step()
        raise ConnectionError


class GlobalModel(Model):
    def __init__(self):
        self.layers = [Layer(SHARED[:1]), Layer(SHARED[1:])]
        self.uploads = 0

    def step(self):
        SHARED[:] += 2
        return float(sum(layer.weights.sum() for layer in self.layers))


@pytest.mark.parametrize("kind", ["actor", "global", "entity"])
def test_a_model_learns_after_an_undo_a_crash_a_migration_and_a_reload(kind):
    cls = GlobalModel if kind == "global" else Model
    with VirtualCluster(nodes=2) as cluster:

        def declare():
            if kind == "entity":
                return cluster.actors(cls, name="model", shards=1, if_exists="reload")[1]
            return cluster.actor(cls, name="model", if_exists="reload")

        model = declare()
        (sandbox,) = cluster.sandboxes()
        disturbances = [
            lambda: (model.plan().result(), cluster.sleep(1)),
            lambda: cluster.chaos.kill_sandbox(sandbox.id),
            lambda: cluster.migrate_sandbox(sandbox.id),
            declare,
        ]
        sums = [model.step().result()]
        for disturb in disturbances:
            disturb()
            sums.append(model.step().result())
        cluster.sleep(5)
        assert sums == [4, 8, 12, 16, 20]
        assert not [event for event in cluster.events() if event.kind == "state_lost"]
