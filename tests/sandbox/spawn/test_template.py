"""Fork servers forked from the template behave like those started as new interpreters."""

import os
import signal

import psutil
import pytest

from superlearner.sandbox.spawn import template
from superlearner.sandbox.spawn.forkserver import ForkServer
from tests.support.sandbox.sandbox_kit import on_a_node


@pytest.fixture
def running(monkeypatch):
    """A template for the nodes of this process."""
    for name in ("_requests", "_process"):
        monkeypatch.setattr(template, name, None)
    template.start()
    yield template._process
    template._requests.close()
    template._process.wait(30)


@pytest.mark.slow
@pytest.mark.full
def test_template_forks_node_servers_until_killed(running, tmp_path, monkeypatch):
    (tmp_path / "beside.py").write_text("answer = 42")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("LC_TIME", "C")
    monkeypatch.setenv("JUPYTER_TOKEN", "it")

    @on_a_node
    async def check(node):
        node.fork_server = ForkServer()
        box = await node.start()
        server = psutil.Process(node.fork_server.pid)
        assert server.ppid() == running.pid
        assert await box.do(lambda: __import__("beside").answer) == 42
        environment = await box.do(lambda: dict(os.environ))
        assert environment["LC_TIME"] == "C"
        assert "JUPYTER_TOKEN" not in environment
        running.kill()
        running.wait()
        assert await box.call("increment") == 1, "the servers keep running"
        server.send_signal(signal.SIGKILL)
        await node.heard("instance_restarted")
        assert await box.call("increment") == 1
        assert psutil.Process(node.fork_server.pid).ppid() == os.getpid(), (
            "the node has started another automatically"
        )

    check()


def test_template_exits_with_its_clients(running):
    template._requests.close()
    assert running.wait(30) == 0
