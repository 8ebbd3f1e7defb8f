"""Actors under dask-jobqueue's default arguments, on a real Slurm whose three hosts are namespaces of this machine.

It needs root, dask-jobqueue, and Debian's ``slurmctld``, ``slurmd`` and ``slurm-client``; their services need not run::

    pytest -m network -n0 tests/cluster/dask_clusters/test_slurm.py
"""

import os
import shutil
import subprocess
import time
from contextlib import ExitStack
from importlib.util import find_spec

import pytest

from tests.support.cluster.network_kit import Network, Remote, why_not
from tests.support.manual_kit import ROOT, blocks
from tests.support.pace import scaled

pytestmark = [pytest.mark.network, pytest.mark.timeout(900)]

# With proctrack/pgid, all processes of a cancelled job end within milliseconds. Each node has room for one job.
CONFIG = """
ClusterName=test
SlurmctldHost=login({login})
SlurmUser=root
AuthInfo=socket={folder}/munge.socket
StateSaveLocation={folder}/login
SlurmdSpoolDir={folder}/%n
SlurmctldPidFile={folder}/login.pid
SlurmdPidFile={folder}/%n.pid
ProctrackType=proctrack/pgid
SelectType=select/cons_tres
SchedulerParameters=sched_interval=2,batch_sched_delay=0
SlurmdParameters=config_overrides
MinJobAge=3600
MailProg=/bin/true
NodeName=n1 NodeAddr={n1} CPUs=2 RealMemory=16000
NodeName=n2 NodeAddr={n2} CPUs=2 RealMemory=16000
PartitionName=all Nodes=ALL Default=YES
"""
DAEMONS = {"login": "slurmctld", "n1": "slurmd", "n2": "slurmd"}
#: The audits of the plain and the durable actor's ledger, if nothing was lost, doubled or refused.
INTACT = [{}, {}]


@pytest.fixture
def remote(tmp_path):
    """Start Slurm; give a client on its login host."""
    if find_spec("dask_jobqueue") is None or shutil.which("slurmctld") is None:
        pytest.skip("Slurm or dask-jobqueue is not installed")
    if reason := why_not():
        pytest.skip(reason)
    with ExitStack() as stack:
        network = Network()
        stack.callback(network.close)
        network.open(list(DAEMONS))
        addresses = {host: network.address(host) for host in DAEMONS}
        (tmp_path / "slurm.conf").write_text(CONFIG.format(folder=tmp_path, **addresses))
        # Unused, but Slurm cannot detect one here.
        (tmp_path / "cgroup.conf").write_text("CgroupPlugin=cgroup/v1")
        (tmp_path / "munge.key").write_bytes(os.urandom(128))
        env = {"SLURM_CONF": str(tmp_path / "slurm.conf"), "DASK_TEMPORARY_DIRECTORY": str(tmp_path)}
        log = stack.enter_context((tmp_path / "slurm.log").open("w"))

        def start(host, *command):
            command = [*network.within(host), *command]
            stack.enter_context(
                subprocess.Popen(command, cwd=tmp_path, env=os.environ | env, stdout=log, stderr=log)
            )
            stack.callback(network.kill, host)

        munge = [f"--{name}-file={tmp_path}/munge.{name}" for name in ("key", "pid", "seed")]
        start("login", "munged", "--foreground", "--force", f"--socket={tmp_path}/munge.socket", *munge)
        eventually((tmp_path / "munge.socket").exists)
        for host, daemon in DAEMONS.items():
            (tmp_path / host).mkdir()
            # With pids of their own, the scheduler cannot watch the workers' processes. The shell reaps orphans.
            script = f"hostname {host}; {daemon} -D & wait"
            start(host, "unshare", "--uts", "--pid", "--fork", "--mount-proc", "bash", "-c", script)
        eventually(lambda: (tmp_path / "slurm.log").read_text("utf-8").count("slurmd started") == 2, 20)
        client = Remote(network, "login", str(tmp_path), env, script="slurm_client.py")
        stack.callback(client.close)
        yield client


def eventually(condition, seconds=180):
    deadline = time.monotonic() + scaled(seconds)
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(1)


def jobs(remote, states="PENDING,RUNNING,COMPLETING"):
    return sorted(map(int, remote(f"run('squeue --noheader --format=%i --states={states}')")))


def warnings(remote, text="Sandbox plain resumed from an earlier checkpoint: its job ended"):
    return sum(text in warning for warning in remote("program.warnings"))


def open_with_one_job(remote, **options):
    remote(f"program.open(**{options})")
    remote("program.slurm.scale(jobs=1)")
    remote("program.attach()")


def test_the_example_in_the_guide_continues_its_count(remote, tmp_path):
    (example,) = blocks(ROOT / "docs/dask.md", "py")
    (tmp_path / "example.py").write_text(example)
    assert [remote("output_of('example.py')") for _ in range(2)] == ["1\n", "2\n"]
    eventually(lambda: jobs(remote) == [])
    assert jobs(remote, "all") == [1, 2]


def test_closing_and_scaling_lose_nothing_and_the_next_run_reports_scancel(remote):
    open_with_one_job(remote)
    remote("program.write()")
    remote("program.stack.close()")
    eventually(lambda: jobs(remote) == [])
    open_with_one_job(remote)
    assert remote("program.audit()") == INTACT

    remote("program.keep_writing()")
    remote("program.slurm.scale(0)")
    eventually(lambda: jobs(remote) == [])
    remote("program.slurm.scale(jobs=1)")
    assert remote("program.audit()") == INTACT

    remote("program.keep_writing()")
    remote("program.slurm.adapt(maximum_jobs=0)")
    eventually(lambda: jobs(remote) == [])
    remote("program.slurm.adapt(maximum_jobs=1)")
    assert remote("program.audit()") == INTACT
    assert warnings(remote, "checkpoint") == 0

    remote("program.cluster.sandbox('plain').checkpoint()")
    remote("program.write()")
    remote("program.slurm._adaptive.stop()")
    remote("run('scancel 4')")
    eventually(lambda: jobs(remote) == [])
    remote("program.stack.close()")
    open_with_one_job(remote)
    plain, durable = remote("program.audit()")
    assert plain.pop("lost", 0) <= 20
    assert [plain, durable] == INTACT
    eventually(lambda: warnings(remote) == 1, 10)


def test_adapting_waits_for_the_queue_and_replaces_jobs_after_scancel_and_time_limit(remote):
    # The first job waits in the queue for longer than adaptive scaling does for a surplus worker.
    remote("run('scontrol update PartitionName=all State=DOWN')")
    remote("program.open()")
    remote("program.slurm.adapt(maximum_jobs=2)")
    remote("__import__('threading').Timer(12, run, ['scontrol update PartitionName=all State=UP']).start()")
    remote("program.attach()")
    assert warnings(remote, "no worker is connected; 1 job is queued") > 0

    # Tasks bring a second job, which is cancelled once it is idle.
    remote("program.keep_writing()")
    remote("bool(tasks := program.client.map(__import__('time').sleep, [1] * 500, pure=False))")
    eventually(lambda: remote("len(program.cluster.nodes())") == 4)
    remote("program.client.cancel(tasks)")
    eventually(lambda: len(jobs(remote)) == 1)
    time.sleep(10)
    assert (jobs(remote), jobs(remote, "all")) == ([1], [1, 2])
    assert remote("program.audit()") == INTACT
    assert remote("[sandbox.epoch for sandbox in program.cluster.sandboxes()]") == [1, 1]

    for successor, command in {3: "scancel 1", 4: "scontrol update JobId=3 TimeLimit=1"}.items():
        remote("program.warnings.clear()")
        remote("program.keep_writing()")
        remote(f"run({command!r})")
        eventually(lambda successor=successor: jobs(remote) == [successor])
        plain, durable = remote("program.audit()")
        assert durable == {}
        assert "doubled" not in plain
        eventually(lambda: warnings(remote) > 0, 10)
    assert (jobs(remote, "TIMEOUT"), jobs(remote, "all")) == ([3], [1, 2, 3, 4])

    remote("[program.cluster.destroy_sandbox(name) for name in ('plain', 'durable')]")
    eventually(lambda: jobs(remote) == [])


def test_actors_move_to_the_remaining_job_even_from_renamed_workers(remote):
    open_with_one_job(remote, worker_extra_args=["--name", "own$SLURM_JOB_ID", "--nworkers", "1"])
    remote("program.slurm.scale(jobs=2)")
    eventually(lambda: remote("len(program.cluster.nodes())") == 2)
    remote("program.keep_writing()")
    remote("program.slurm.sync(program.slurm.scale_down, ['SLURMCluster-0'])")
    eventually(lambda: jobs(remote) == [2])
    assert remote("program.audit()") == INTACT
    assert warnings(remote, "checkpoint") == 0


def test_workers_with_a_lifetime_save_before_their_job_ends(remote):
    remote(f"program.open(worker_extra_args=['--lifetime', '{scaled(20):.0f}s'])")
    remote("program.slurm.adapt(maximum_jobs=1)")
    remote("program.attach()")
    remote("program.keep_writing()")
    eventually(lambda: jobs(remote) == [2])
    assert remote("program.audit()") == INTACT
    assert warnings(remote, "checkpoint") == 0
