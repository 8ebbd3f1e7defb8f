"""The class of an actor can be unit-tested, and stepped through in a debugger."""

import subprocess
import sys
from unittest import mock

import pytest

import superlearner as sl
from superlearner.errors import NotInProcess
from superlearner.testing import VirtualCluster, explore
from tests.support.pace import scaled

PROGRAM = """
import time
from superlearner.testing import VirtualCluster

class Tenant:
    used = 41

    def use(self):
        breakpoint()
        self.used += 1
        time.sleep(500)
        print("in the log")
        return self.used

def test_use():
    with VirtualCluster(nodes=1) as cluster:
        tenant = cluster.actor(Tenant, name="tenant")
        print("result", tenant.use().result(), cluster.time() > 500, cluster.alerts())

if __name__ == "__main__":
    test_use()
"""


class Tenant:
    def plan(self):
        sl.call_later("1 day", self.done, 0)

    def start(self):
        sl.submit(abs, -1, then=self.done)

    def done(self, result):
        self.value = result

    def stop(self):
        breakpoint()  # noqa: T100


@pytest.mark.parametrize(("method", "function"), [("plan", "call_later"), ("start", "submit")])
def test_the_error_outside_an_actor_names_two_ways_that_work(method, function):
    with pytest.raises(NotInProcess) as raised:
        getattr(Tenant(), method)()
    assert "VirtualCluster(nodes=1)" in str(raised.value)
    assert f'mock.patch("superlearner.{function}")' in str(raised.value)

    with mock.patch(f"superlearner.{function}") as patched:
        getattr(Tenant(), method)()
    patched.assert_called_once()

    with VirtualCluster(nodes=1) as cluster:
        tenant = cluster.actor(Tenant)
        getattr(tenant, method)().result()
        cluster.skip("2 days")
        assert tenant.value == (method == "start")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "runner", [[], ["-m", "pytest", "-q", "-p", "no:cacheprovider"]], ids=["script", "pytest"]
)
def test_a_breakpoint_stops_in_the_live_object_and_stepping_stays_simulated(tmp_path, runner, monkeypatch):
    monkeypatch.delenv("PYTHONBREAKPOINT", raising=False)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    (tmp_path / "test_tenant.py").write_text(PROGRAM, encoding="utf-8")
    ended = subprocess.run(
        [sys.executable, *runner, "test_tenant.py"],
        input="p 'used', self.used\nnext\nnext\nnext\n!self.used = 100\np 'stepped'\ncontinue\n",
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=scaled(60),
        check=True,
    )
    assert "use()" in ended.stdout
    assert "('used', 41)" in ended.stdout
    assert "'stepped'" in ended.stdout
    assert ("1 passed" if runner else "result 100 True []") in ended.stdout


def test_explore_and_a_live_cluster_skip_breakpoints(monkeypatch):
    monkeypatch.delenv("PYTHONBREAKPOINT", raising=False)
    monkeypatch.setattr(sys, "breakpointhook", hook := mock.Mock())

    def scenario(cluster):
        cluster.actor(Tenant, name="tenant").stop().result()
        assert "breakpoint() in stop" in cluster.sandbox("tenant").logs()

    assert explore(scenario, runs=1).outcome == "nothing_explored"
    with VirtualCluster(nodes=1, live=True) as cluster:
        scenario(cluster)
    hook.assert_not_called()
