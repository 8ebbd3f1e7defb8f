"""Restarts and old clients after a package's upgrade, on a real cluster. With ``-s``, the histories print counts."""

import os
import sys
from collections import Counter
from types import ModuleType

import pytest

import superlearner as sl
from superlearner.errors import NotSerializable
from tests.support.cluster.power_cut import wait_until
from tests.support.sandbox.package_histories import FOLDERS, PackageHistory

TICKETS = """
import enum

Status = enum.Enum("Status", {names!r})

class Clerk:
    def name_of(self, status):
        return status.name

class Desk(Clerk):
    def __init__(self):
        self.status = Status.PAID

    def read(self):
        return self.status.name
"""


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    return tmp_path_factory.mktemp("packages")


@pytest.fixture(scope="module")
def cluster(root):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PYTHONDONTWRITEBYTECODE", "1")  # cached bytecode would miss a quick edit
        for folder in FOLDERS:
            (root / folder).mkdir()
            patch.setenv("PYTHONPATH", str(root / folder), prepend=os.pathsep)
        with sl.Cluster(nodes=1) as cluster:
            yield cluster


@pytest.fixture
def tickets(root, monkeypatch):
    """The first version of an editable package, which this process keeps; `install` gives the nodes another."""
    file = root / "editable" / "tickets.py"
    module = ModuleType("tickets")
    module.__file__ = str(file)
    module.install = lambda names: file.write_text(TICKETS.format(names=names))
    module.install("OPEN PAID")
    monkeypatch.setitem(sys.modules, "tickets", module)
    exec(file.read_text("utf-8"), vars(module))
    return module


def test_paid_stays_paid_after_an_editable_package_gains_a_member(cluster, tickets):
    desk = cluster.actor(tickets.Desk, name="desk", durable=True)
    assert desk.read().result() == "PAID"
    tickets.install("DRAFT OPEN PAID")
    cluster.sandbox("desk").restart()
    assert desk.read().result() == "PAID"
    assert desk.name_of(tickets.Status.PAID).result() == "PAID"
    assert desk.status is tickets.Status.PAID


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("durable", [False, True])
def test_a_renamed_member_is_refused_until_it_has_an_alias(cluster, tickets, durable):
    name = f"renamed-{durable}"
    desk = cluster.actor(tickets.Desk, name=name, durable=durable)
    desk.read().result()
    tickets.install("OPEN SETTLED")
    with pytest.raises(sl.SuperlearnerError, match=r"no member PAID.*alias"):
        cluster.sandbox(name).restart()
    wait_until(lambda: cluster.sandbox(name).info().status == "failed")
    tickets.install({"OPEN": 1, "SETTLED": 2, "PAID": 2})
    cluster.sandbox(name).restart()
    assert desk.read().result() == "SETTLED"


@pytest.mark.slow
def test_an_old_client_is_refused_a_replaced_member_but_not_a_known_one(cluster, tickets):
    tickets.install("OPEN REFUNDED")
    desk = cluster.actor(tickets.Clerk, name="strict", durable=True)
    with pytest.raises(NotSerializable, match=r"tickets\.Status.*Install the same version"):
        desk.name_of(tickets.Status.PAID).result()
    assert desk.name_of(tickets.Status.OPEN).result() == "OPEN"


STANDARD = pytest.param(range(10), marks=pytest.mark.slow)
FULL = [pytest.param(range(first, first + 45), marks=pytest.mark.full) for first in range(10, 1000, 45)]


@pytest.mark.parametrize("seeds", [STANDARD, *FULL], ids=lambda seeds: f"{seeds[0]}-{seeds[-1]}")
def test_histories_are_exact_or_refused(cluster, root, seeds):
    counts = sum((PackageHistory(seed, cluster, root).run() for seed in seeds), Counter())
    print(dict(counts))  # noqa: T201
    assert counts["refused upgrades"] < counts["upgrades"] / 2
