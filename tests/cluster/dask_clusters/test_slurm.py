"""A durable actor under dask-jobqueue, on a real Slurm of one machine that runs in a network namespace of its own.

It needs root, dask-jobqueue, and Debian's ``slurmctld``, ``slurmd`` and ``slurm-client``; their services need not run::

    pytest -m network -n0 tests/cluster/dask_clusters/test_slurm.py
"""

import os
import shutil
import socket
import subprocess
import time
from contextlib import ExitStack

import pytest

from tests.support.cluster.network_kit import Network, Remote, why_not
from tests.support.pace import scaled

pytestmark = [pytest.mark.network, pytest.mark.timeout(900)]

CONFIG = """
ClusterName=test
SlurmctldHost={host}({address})
SlurmUser=root
AuthInfo=socket={folder}/munge.socket
StateSaveLocation={folder}/slurmctld
SlurmdSpoolDir={folder}/slurmd
SlurmctldPidFile={folder}/slurmctld.pid
SlurmdPidFile={folder}/slurmd.pid
ProctrackType=proctrack/linuxproc
SelectType=select/cons_tres
SlurmdParameters=config_overrides
MailProg=/bin/true
NodeName={host} NodeAddr={address} CPUs=8 RealMemory=32000
PartitionName=all Nodes=ALL Default=YES
"""
ADD = "cluster.actor('counter').add().result(300)"


@pytest.fixture
def remote(tmp_path):
    """Start Slurm; give a client next to it."""
    pytest.importorskip("dask_jobqueue")
    if reason := "Slurm is not installed" if shutil.which("slurmctld") is None else why_not():
        pytest.skip(reason)
    with ExitStack() as stack:
        network, env = Network(), {"SLURM_CONF": str(tmp_path / "slurm.conf")}
        stack.callback(network.close)
        network.open(["slurm"])
        host = socket.gethostname().partition(".")[0]
        (tmp_path / "slurm.conf").write_text(
            CONFIG.format(host=host, address=network.address("slurm"), folder=tmp_path)
        )
        # Unused, but Slurm cannot detect one here.
        (tmp_path / "cgroup.conf").write_text("CgroupPlugin=cgroup/v1")
        (tmp_path / "slurmd").mkdir()
        (tmp_path / "munge.key").write_bytes(os.urandom(128))
        munge = [f"--{name}-file={tmp_path}/munge.{name}" for name in ("key", "pid", "seed")]
        log = stack.enter_context((tmp_path / "slurm.log").open("w"))
        for command in (
            ["munged", "--foreground", "--force", f"--socket={tmp_path}/munge.socket", *munge],
            ["slurmctld", "-D"],
            ["slurmd", "-D"],
        ):
            daemon = [*network.within("slurm"), *command]
            stack.enter_context(
                subprocess.Popen(daemon, cwd=tmp_path, env=os.environ | env, stdout=log, stderr=log)
            )
            stack.callback(network.kill, "slurm")
            eventually((tmp_path / "munge.socket").exists)
        eventually(lambda: "slurmd started" in (tmp_path / "slurm.log").read_text("utf-8"), 20)
        client = Remote(network, "slurm", str(tmp_path), env, script="slurm_client.py")
        stack.callback(client.close)
        yield client


def eventually(condition, seconds=180):
    deadline = time.monotonic() + scaled(seconds)
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(1)


def test_durable_actor_survives_scaling_scancel_and_time_limit(remote):
    def jobs(states="PENDING,RUNNING"):
        return sorted(remote(f"run('squeue --noheader --format=%i --states={states}')"), key=int)

    # The first job waits in the queue for longer than adaptive scaling does for a surplus worker.
    remote("run('scontrol update PartitionName=all State=DOWN')")
    remote("bool(slurm.adapt(minimum=0, maximum_jobs=2))")
    remote(
        "bool(__import__('threading').Timer(10, run, ['scontrol update PartitionName=all State=UP']).start())"
    )
    remote("bool(cluster.actor(Counter, name='counter', durable=True))")
    assert [remote(ADD) for _ in range(50)][-1] == 50

    # Tasks bring a second job, which is cancelled once it is idle.
    remote("bool(tasks := client.map(__import__('time').sleep, [1] * 200, pure=False))")
    eventually(lambda: len(remote("cluster.nodes()")) == 4)
    remote("client.cancel(tasks)")
    eventually(lambda: len(jobs()) == 1)
    time.sleep(10)
    assert (jobs(), jobs("all"), remote(ADD)) == (["1"], ["1", "2"], 51)
    assert remote("cluster.sandbox('counter').info().epoch") == 1

    remote("run('scancel 1')")
    eventually(lambda: jobs() == ["3"])
    assert remote(ADD) == 52

    # Calls continue while the job reaches its limit; each takes effect once.
    remote("run('scontrol update JobId=3 TimeLimit=1')")
    counts = []
    eventually(lambda: counts.append(remote(ADD)) or jobs("RUNNING") == ["4"])
    counts.append(remote(ADD))
    assert counts == list(range(53, 53 + len(counts)))
    assert (jobs("TIMEOUT"), jobs("all")) == (["3"], ["1", "2", "3", "4"])

    remote("cluster.destroy_sandbox('counter')")
    eventually(lambda: jobs() == [])
