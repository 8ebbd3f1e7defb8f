"""An exception that no caller retrieves is logged, at a limited rate; a script's standard output stays its own."""

import gc
import subprocess
import sys

import pytest

from superlearner.cluster.client.actors.unread_errors import INTERVAL, MAX_LOGGED
from superlearner.errors import NoSandbox
from superlearner.testing import VirtualCluster


class Sink:
    def fail(self, error=KeyError):
        raise error("id")


@pytest.fixture
def simulated():
    gc.collect()  # the futures of earlier tests
    with VirtualCluster(1) as cluster:
        yield cluster


def logged(caplog):
    return [record.exc_info[0] for record in caplog.records if record.exc_info]


def test_an_exception_is_logged_only_once_it_can_no_longer_be_retrieved(simulated, caplog):
    sink = simulated.actor(Sink)
    future = sink.fail()
    simulated.sleep(1)
    assert logged(caplog) == []
    del future
    assert logged(caplog) == [KeyError]


def test_a_retrieved_exception_is_not_logged(simulated, caplog):
    sink = simulated.actor(Sink)
    assert isinstance(sink.fail().exception(), KeyError)
    with pytest.raises(KeyError):
        sink.fail().result()
    assert not hasattr(sink, "missing")
    simulated.sleep(1)
    assert logged(caplog) == []


def test_a_call_that_never_reached_its_actor_is_logged(simulated, caplog):
    sink = simulated.actor(Sink, name="sink")
    simulated.destroy_sandbox("sink")
    sink.fail()
    simulated.sleep(5)
    assert logged(caplog) == [NoSandbox]


@pytest.mark.slow
def test_repetitions_are_counted_and_do_not_hide_other_exceptions(simulated, caplog):
    sink = simulated.actor(Sink)
    others = [ValueError, TypeError, OSError, IndexError, NameError, EOFError]
    for error in [KeyError] * 50 + others:
        sink.fail(error)
    simulated.sleep(INTERVAL + 1)
    assert logged(caplog) == [KeyError, *others][:MAX_LOGGED]

    caplog.clear()
    sink.fail()
    simulated.sleep(1)
    assert logged(caplog) == [KeyError]
    assert "neither retrieved nor logged: 51" in caplog.text


SCRIPT = """
import sys, time
import superlearner as sl
from superlearner.testing import VirtualCluster

class Sink:
    def add(self, row):
        print("adding")
        return row["id"]

    async def forward(self, other):
        other.add({})
        await other.add({"id": 1})

with sl.Cluster(nodes=1) if sys.argv[1] == "real" else VirtualCluster(1) as cluster:
    sink = cluster.actor(Sink, name="sink", durable=True)
    sink.add({"ID": 1})
    kept = sink.add(None)
    cluster.actor(Sink, name="source").forward(sink).result()
    deadline = time.monotonic() + 30
    while "add() of actor 'sink' failed" not in cluster.sandbox("source").logs():
        assert time.monotonic() < deadline
        cluster.sleep(0.05)
    if cluster.real:
        with cluster.get_client() as client:
            assert "[sink] adding" in str(client.get_worker_logs())
            assert "Node alpha joined" in str(client.get_scheduler_logs())
print("done")
"""


@pytest.mark.full_after(1)
@pytest.mark.slow
@pytest.mark.parametrize("kind", ["real", "simulated"])
def test_a_script_finds_exceptions_and_output_in_the_documented_logs(kind):
    done = subprocess.run([sys.executable, "-c", SCRIPT, kind], capture_output=True, text=True, check=False)
    assert done.stdout == "done\n", done.stderr
    unread = [line.split()[0] for line in done.stderr.splitlines() if "never retrieved" in line]
    assert sorted(unread) == ["[source]"] * (kind == "real") + ["superlearner:"] * 2
    assert "KeyError: 'id'" in done.stderr
    assert "TypeError" in done.stderr  # at the exit
    assert ("[sink] adding" in done.stderr) == (kind == "real")
