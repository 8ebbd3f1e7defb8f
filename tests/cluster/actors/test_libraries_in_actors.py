"""Ordinary libraries work in an actor as they do in a plain process."""

import multiprocessing
import os
import random
import shutil
import sys
import tempfile
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from superlearner import Resources
from superlearner.errors import NotSerializable, Unsupported
from superlearner.sandbox.payloads import by_value
from tests.support.cluster.power_cut import wait_until

DESK = """
class Ticket:
    def __init__(self):
        self.id = draw()

class Desk:
    def follow_up(self, ticket=None):
        return Ticket().id
"""


def cell(source):
    namespace = {"__name__": "__main__"}
    exec(source, namespace)
    return SimpleNamespace(**namespace)


def runner(cluster, **options):
    return cluster.actor(cell("class Runner:\n    def run(self, work): return work()").Runner, **options)


@pytest.mark.parametrize(
    "method", ["fork", *(pytest.param(one, marks=pytest.mark.slow) for one in ("spawn", "forkserver"))]
)
def test_multiprocessing_manager(cluster, method):
    def share():
        with multiprocessing.get_context(method).Manager() as manager:
            return list(manager.list([1, 2]))

    assert runner(cluster).run(share).result() == [1, 2]


@pytest.mark.slow
def test_default_limit_allows_a_descriptor_per_tensor(cluster):
    def open_many():
        with ExitStack() as stack:
            return len([stack.enter_context(open(os.devnull)) for _ in range(900)])  # noqa: PTH123

    assert runner(cluster).run(open_many).result() == 900
    assert runner(cluster, resources=Resources(memory="1 GiB")).run(open_many).result() == 900
    with pytest.raises(OSError, match=r"limit is 256.*Resources\(open_files="):
        runner(cluster, resources=Resources(open_files=256)).run(open_many).result()


@pytest.mark.parametrize("options", [{}, {"resources": {"memory": "1 GiB"}}], ids=["default", "memory"])
def test_operation_has_the_same_default_limit(cluster, fresh, options):
    cluster.ops.create_sandbox(id=fresh, application="superlearner.cli.demo_app:Counter", **options)
    assert psutil.Process(cluster.sandbox(fresh).info().pid).rlimit(psutil.RLIMIT_NOFILE)[0] > 256


@pytest.mark.slow
def test_deleted_temporary_directory_is_recreated(cluster):
    actor = runner(cluster)
    folder = Path(actor.run(tempfile.gettempdir).result())
    assert folder.name.isdecimal()  # the actor's own
    shutil.rmtree(folder)
    wait_until(folder.exists)
    assert Path(actor.run(tempfile.mkdtemp).result()).parent == folder


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "imports",
    [
        "from random import randint\ndef draw(): return randint(0, 10**15)",
        "from random import random as draw",
        pytest.param("from numpy.random import rand as draw", marks=pytest.mark.slow),
    ],
    ids=["method", "built-in", "numpy"],
)
def test_imported_random_function_never_repeats(cluster, fresh, imports):
    code = cell(imports + DESK)
    desk = cluster.actor(code.Desk, name=fresh)
    ids = [one.follow_up().result() for one in (desk, cluster.actor(code.Desk))]
    for _ in range(5):
        ticket = code.Ticket()
        ids += ticket.id, desk.follow_up(ticket).result()
    assert len(set(ids)) == 12


@pytest.mark.slow
@pytest.mark.parametrize("module", ["random", pytest.param("numpy.random", marks=pytest.mark.slow)])
def test_random_function_in_a_message_never_repeats(cluster, module):
    draw = partial(pytest.importorskip(module).randint, 0, 10**15)
    actor = runner(cluster)
    assert actor.run(draw).result() != actor.run(draw).result()
    assert cluster.actor(partial, draw)().result() != draw()
    draw.padding = bytes(2**20)
    assert actor.run(draw).result() != actor.run(draw).result()
    assert actor.run(random.Random(7).random).result() == random.Random(7).random()


def test_own_generator_keeps_its_sequence_across_a_restart(cluster, fresh):
    desk = cluster.actor(cell("import random\ndraw = random.Random(7).random" + DESK).Desk, name=fresh)
    expected = random.Random(7)
    assert desk.follow_up().result() == expected.random()
    cluster.restart_sandbox(fresh)
    assert desk.follow_up().result() == expected.random()


def test_client_on_another_python_is_told_the_versions(cluster, monkeypatch):
    monkeypatch.setattr(by_value, "VERSION", (3, 99))
    with pytest.raises(
        NotSerializable, match=rf"Python 3\.99.*Python 3\.{sys.version_info.minor}"
    ) as refused:
        runner(cluster)
    assert refused.value.definite


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("durable", [False, True])
def test_plain_call_of_an_actor_is_refused(cluster, fresh, durable):
    actor = runner(cluster, name=fresh, durable=durable)
    for request_id in (None, "order-1"):
        with pytest.raises(Unsupported, match="nothing was executed") as refused:
            cluster.call(f"{fresh}/actor", "run", request_id=request_id)
        assert refused.value.definite
    result = cluster.ops.call_sandboxes(calls=[{"target": f"{fresh}/actor", "request": "run"}])
    assert not result.answered
    assert "nothing was executed" in repr(result.failed)
    assert actor.run(int).result() == 0
