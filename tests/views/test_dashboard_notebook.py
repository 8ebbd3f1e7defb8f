"""The investigation in the dashboard's notebook turns out as its text says."""

import json
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.cluster.client.sandboxes.literal_calls import send
from superlearner.testing import VirtualCluster

NOTEBOOK = Path(__file__).parents[2] / "notebooks" / "dashboard.ipynb"


@pytest.mark.slow
def test_only_the_durable_hall_keeps_its_sales_and_the_fix(monkeypatch):
    (cell,) = (cell for cell in json.loads(NOTEBOOK.read_bytes())["cells"] if cell["id"] == "connect")
    with VirtualCluster() as cluster:
        monkeypatch.setattr(sl, "connect", lambda: cluster)
        names = {"__name__": "__main__"}
        exec("".join(cell["source"]), names)
        halls = names["halls"]
        customers = names["customers"]

        cluster.sleep(3.5)
        for name in halls:
            assert cluster.sandbox(name).inspect().error.text == "KeyError: 'student'"
            assert send(cluster.sandbox(name), '"student", 8', method="set_price").ok
        turned_away = customers.turned_away
        cluster.sleep(3)
        assert customers.turned_away == turned_away > 0

        cluster.chaos.kill_node(cluster.sandbox("matinee").info().node)
        cluster.sleep(10)
        assert customers.sold_twice["matinee"] > 10
        assert customers.sold_twice["premiere"] == 0
        assert [name for name, hall in halls.items() if "student" in hall.prices] == ["premiere"]
