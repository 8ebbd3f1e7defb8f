"""A sandbox that fills the disk affects only those that write to it."""

import errno
import subprocess
import tempfile
from pathlib import Path

import pytest

from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from superlearner.core.spec import Checkpoint
from superlearner.errors import ProcessDied
from tests.support.sandbox.sandbox_kit import new_server, on_a_node


@pytest.fixture
def small_disk(tmp_path, monkeypatch):
    """A file system of 4 MiB, in which the nodes made from now on keep their files."""
    folder = tmp_path / "small"
    folder.mkdir()
    mount = ["mount", "-t", "tmpfs", "-o", "size=4m,nr_inodes=64", "tmpfs", str(folder)]
    if subprocess.run(mount, capture_output=True, check=False).returncode:
        pytest.skip("mounting a file system takes root")
    monkeypatch.setattr(tempfile, "tempdir", str(folder))
    yield folder
    subprocess.run(["umount", "-l", str(folder)], check=True)


def fill():
    """Use up every byte and every inode of the disk."""
    folder = Path(tempfile.gettempdir())
    with (folder / "fat").open("wb", buffering=0) as file:
        try:
            while True:
                file.write(b"x" * 65536)
        except OSError:
            pass
    for number in range(1000):
        (folder / f"{number}").touch()


def test_full_disk_affects_only_the_writer(small_disk):
    @on_a_node
    async def check(node):
        node.fork_server = new_server()  # on that disk
        neighbour = await node.start(id="neighbour", checkpoint=Checkpoint(every=None))
        box = await node.start()
        with pytest.raises(ProcessDied, match="No space left on device"):
            await box.do(fill)
        assert await neighbour.call("increment") == 1
        await neighbour.instance.checkpoint()
        send_signal((await neighbour.instance.info())["pid"], SIGKILL)
        await node.heard("instance_restarted")
        assert await neighbour.call("increment") == 2
        late = await node.start(id="late")
        assert await late.call("increment") == 1
        # Its files are deleted with it.
        await box.instance.stop()
        again = await node.start(id="again")
        assert await again.do(lambda: Path(tempfile.gettempdir(), "file").write_text("x")) == 1

    check()
    assert not list(small_disk.iterdir())


@pytest.mark.slow
def test_fork_server_restart_failure_is_reported(monkeypatch):
    def refuse(*_, **__):
        raise OSError(errno.ENOSPC, "No space left on device")

    @on_a_node
    async def check(node):
        box = await node.start(max_restarts=1, max_seconds=60.0)
        with monkeypatch.context() as patched:
            patched.setattr(tempfile, "mkdtemp", refuse)
            send_signal(node.fork_server.pid, SIGKILL)
            told = await node.heard("instance_exited")
        assert told["gave_up"] is True
        assert "No space left on device" in told["reason"]
        assert box.instance.status == "failed"

    check()
