"""Dask's internals: each exists, and without it superlearner either falls back or refuses with a clear error."""

import asyncio
import inspect
import logging
import multiprocessing.forkserver
import multiprocessing.util
import os
import re
import subprocess
import sys
import tomllib
from contextlib import asynccontextmanager
from pathlib import Path
from pkgutil import resolve_name
from types import CodeType, SimpleNamespace

import pytest
from distributed import Client, Scheduler, Worker
from distributed.comm import connect, listen
from distributed.core import Server, rpc
from distributed.nanny import WorkerProcess
from packaging.requirements import Requirement

import superlearner as sl
from superlearner._util import private_names
from superlearner._util.cpython_compat import features as cpython
from superlearner.cli.doctor_fallbacks import check_fallbacks
from superlearner.cluster.control.install import install
from superlearner.cluster.control.plane import ControlPlane
from superlearner.cluster.dask_compat import clients, features, local_cluster, servers
from superlearner.cluster.dask_compat.plugin_loader import UNUSABLE_OP
from superlearner.cluster.dask_compat.streams import send_on
from superlearner.cluster.local import fork_server
from superlearner.cluster.local.launch import DaemonFailed
from superlearner.cluster.node.plugin import NodePlugin
from superlearner.cluster.wire import faulty
from superlearner.cluster.wire.channel import Writer
from superlearner.errors import Unsupported
from tests.support.cluster.cluster_kit import run

ALL = [
    one
    for module in (features, fork_server)
    for one in vars(module).values()
    if isinstance(one, private_names.PrivateNames) and one is not features.JOBQUEUE
]
NAMES = [pytest.param(feature, name, id=name) for feature in ALL for name in feature.names]
TESTED = re.escape(f"({features.TESTED[0]} to {features.TESTED[1]})")


def renamed(constant, name):
    """Return compiled code, or one of its constants, in which `name` is called something else."""
    if isinstance(constant, CodeType):
        return constant.replace(
            co_names=renamed(constant.co_names, name), co_consts=renamed(constant.co_consts, name)
        )
    if isinstance(constant, tuple):
        return tuple(renamed(one, name) for one in constant)
    return f"{name}_renamed" if isinstance(constant, str) and constant == name else constant


@pytest.fixture
def remove(monkeypatch):
    """Remove a name from Dask, as a later release might."""

    def check_again():
        private_names._warned.clear()
        for feature in (*ALL, *cpython.FEATURES):
            vars(feature).pop("available", None)

    def remove(name):
        path, _, member = name.partition("#")
        if member:
            for base in resolve_name(path).__mro__:
                for method in (inspect.unwrap(one) for one in vars(base).values() if callable(one)):
                    if inspect.isfunction(method):
                        monkeypatch.setattr(method, "__code__", renamed(method.__code__, member))
        else:
            owner, attribute = re.fullmatch(r"(.*)[:.](\w+)", path).groups()
            found = resolve_name(owner)
            for holder in getattr(found, "__mro__", [found]):
                if attribute in vars(holder):
                    monkeypatch.delattr(holder, attribute)
        check_again()

    yield remove
    monkeypatch.undo()
    check_again()


@asynccontextmanager
async def dask_cluster(directory):
    options = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0", "dashboard": False}
    async with (
        Scheduler(**options) as scheduler,
        Worker(scheduler.address, name="w", nthreads=1, local_directory=directory, **options) as worker,
    ):
        yield scheduler, worker


# -- The check -----------------------------------------------------------------------------------------


@pytest.mark.parametrize(("feature", "name"), NAMES)
def test_each_internal_exists_and_its_loss_is_detected(feature, name, remove, caplog):
    assert name not in feature.missing()
    remove(name)
    if feature.fallback is None:
        with pytest.raises(Unsupported, match=f"lacks .*{re.escape(name)}.*nothing was started.*{TESTED}"):
            features.require(*features.FEATURES)
    else:
        with caplog.at_level(logging.INFO, "superlearner"):
            features.require(*features.FEATURES)
            assert not feature.available
        assert f"{name} not found, so {feature.fallback}" in caplog.text


@pytest.mark.parametrize(
    ("name", "warns"),
    [
        ("distributed:Adaptive#_adapting", True),
        ("distributed._signals:wait_for_signals", True),
        ("asyncio.tasks:_GatheringFuture#_children", True),
        ("distributed:Worker#memory_manager", False),
    ],
)
def test_a_lost_guarantee_warns_once_and_doctor_lists_every_fallback(name, warns, remove, caplog):
    remove(name)
    for _ in range(2):
        features.require(*features.FEATURES)
    warnings = [record.getMessage() for record in caplog.records if record.levelno == logging.WARNING]
    assert [name in text for text in warnings] == [True] * warns
    (check,) = (check for check in check_fallbacks() if check.name != "tested Dask")
    assert (check.found.startswith(f"{name} not found, so "), check.needed) == (True, False)


@pytest.mark.network
def test_a_renamed_internal_of_dask_jobqueue_warns_on_connecting():
    script = """
import dask_jobqueue, superlearner as sl
from superlearner.cluster.dask_compat.features import JOBQUEUE
assert not JOBQUEUE.missing()
options = {"host": "127.0.0.1", "dashboard": False, "dashboard_address": "127.0.0.1:0"}
with dask_jobqueue.PBSCluster(cores=1, memory="1 GB", scheduler_options=options) as queue:  # submits no job
    JOBQUEUE.names += ("dask_jobqueue.core:Job#renamed",)
    sl.connect(queue).close()
"""
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert done.stderr.count("Job#renamed not found") == 1


def test_this_python_has_the_names_that_guarantees_depend_on():
    assert [name for feature in cpython.FEATURES for name in feature.missing()] == []


@pytest.mark.parametrize(("newest", "found"), [("2020.1", ["tested Dask"]), ("2999.1", [])])
def test_doctor_names_an_untested_dask(newest, found, monkeypatch):
    monkeypatch.setattr(features, "TESTED", ("2020.1", newest))
    assert [check.name for check in check_fallbacks()] == found


def test_a_handler_that_was_used_can_be_replaced_and_removed():
    async def work():
        async with Server({}) as server:
            await server.listen("tcp://127.0.0.1:0")
            async with rpc(server.address) as remote:
                for answer in ("first", "second"):
                    servers.add_handlers(server, rpc={"ask": lambda answer=answer: answer}, stream={})
                    assert await remote.ask() == answer
                servers.replace_handler(server, "ask", lambda: "third")
                assert await remote.ask() == "third"
                server.ask = None
                servers.replace_method(server, "ask", lambda: "fourth")
                assert await remote.ask() == "fourth"
                servers.remove_handlers(server, "ask")
                assert await remote.ask() is None

    run(work())


def test_bokeh_4_is_excluded_because_it_cannot_embed_the_charts():
    project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text(encoding="utf-8"))
    lab = map(Requirement, project["project"]["optional-dependencies"]["lab"])
    assert "4.0.0" not in next(one.specifier for one in lab if one.name == "bokeh")


def test_a_missing_module_counts_as_a_missing_name():
    assert features.Feature("a test", ("distributed.no_such_module:name",)).missing()


def test_a_client_does_not_need_the_internals_of_servers(remove):
    remove("distributed:Worker.batched_send")
    features.require()


def test_the_oldest_tested_version_is_the_oldest_that_can_be_installed():
    project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text(encoding="utf-8"))
    assert f"distributed>={features.TESTED[0]}" in project["project"]["dependencies"]


# -- Required features ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("name", "who"),
    [
        ("distributed:Scheduler.adaptive_target", "the scheduler"),
        ("distributed:Nanny#plugins", "the worker at"),
    ],
)
def test_connect_refuses_an_incompatible_cluster_and_installs_nothing(name, who, remove, tmp_path):
    async def work():
        async with dask_cluster(tmp_path) as (scheduler, worker):
            remove(name)
            with pytest.raises(Unsupported, match=f"Cannot use {who}.*{name}.*{TESTED}"):
                await install(scheduler.address, scheduler.security)
            assert not any("superlearner" in plugin for plugin in (*scheduler.plugins, *worker.plugins))

    run(work())


def test_incompatible_scheduler_is_refused_untouched(remove):
    remove("distributed:Scheduler#stream_comms")
    with pytest.raises(Unsupported, match="stream_comms"):
        run(ControlPlane().start(object()))


def test_late_incompatible_worker_reports_why(remove):
    sent = []
    worker = SimpleNamespace(name="late", batched_send=sent.append, batched_stream=None)
    remove("distributed:Worker#stream_handlers")
    with pytest.raises(Unsupported):
        run(NodePlugin(1.0, None, fenced=False, state=None).setup(worker))
    [report] = sent
    assert report["op"] == UNUSABLE_OP
    assert "Worker#stream_handlers" in report["reason"]


# -- Fallbacks -----------------------------------------------------------------------------------------


def test_without_the_fast_path_channels_use_dasks_own_reads_and_writes(remove):
    async def echo(comm):
        await comm.write(await comm.read())
        await comm.close()

    async def work():
        faulty.register()
        async with listen("faulty://127.0.0.1:0", echo) as listener:
            comm = await connect(listener.contact_address)
            assert comm.write_plain is None
            writer = Writer(comm)
            writer.send(("call", 1, b"body"))
            assert await comm.read() == (("call", 1, b"body"),)
            await writer.close()
            await comm.close()

    remove("distributed.protocol.utils:msgpack_opts")
    run(work())


@pytest.mark.parametrize("attributes", [{"next_deadline": 1.0}, {"waker": asyncio.Event()}])
def test_a_stream_that_cannot_be_flushed_is_left_alone(attributes):
    stream = SimpleNamespace(**attributes)
    send_on(stream, now=True)
    assert vars(stream) == attributes


def test_a_worker_without_a_memory_manager_has_no_limit(remove):
    assert servers.memory_limit(SimpleNamespace(memory_manager=SimpleNamespace(memory_limit=7))) == 7
    remove("distributed:Worker#memory_manager")
    assert servers.memory_limit(SimpleNamespace()) is None


def test_the_dashboard_link_falls_back_to_the_served_address(remove):
    url = "http://127.0.0.1:8787/served"
    assert clients.dashboard_link(url) == "http://127.0.0.1:8787/status"
    remove("distributed.utils:format_dashboard_link")
    assert clients.dashboard_link(url) == url


def test_a_client_that_cannot_close_quietly_reconnects(remove, monkeypatch):
    done = []

    async def note(what):
        done.append(what)

    monkeypatch.setattr(Client, "_reconnect", lambda _: note("reconnect"))
    monkeypatch.setattr(Client, "_close", lambda _: note("close"))
    client = object.__new__(clients.ClosingClient)
    client.cluster_closed = lambda: True
    run(client._reconnect())
    remove("distributed:Client._close")
    run(client._reconnect())
    assert done == ["close", "reconnect"]


def test_the_daemon_skips_tuning_that_dask_no_longer_offers(remove):
    remove("distributed.nanny:WorkerProcess._init_msg_interval")
    remove("distributed.versions:optional_packages")
    local_cluster.poll_workers_faster()
    local_cluster.cache_versions()
    local_cluster.limit_preload([])
    assert not hasattr(WorkerProcess, "_init_msg_interval")


def test_multiprocessing_is_not_patched_if_its_internals_have_changed(remove, monkeypatch):
    started = []
    monkeypatch.setattr(multiprocessing.forkserver, "ensure_running", lambda: started.append(True))
    remove("multiprocessing.util:spawnv_passfds")
    remove("multiprocessing.util:get_temp_dir")
    fork_server.start("/long" * 20)
    assert not started
    assert not hasattr(multiprocessing.util, "spawnv_passfds")


def test_an_unexpected_fork_server_command_is_started_as_usual():
    assert fork_server._fork_program(lambda *_: 4242, b"python", ["python", "-m", "server"], []) == 4242


# -- A whole local cluster -----------------------------------------------------------------------------


@pytest.fixture
def at_startup(tmp_path, monkeypatch):
    """Run code at the start of each new interpreter."""

    def at_startup(code):
        (tmp_path / "sitecustomize.py").write_text(code, encoding="utf-8")
        monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)

    return at_startup


@pytest.mark.slow
@pytest.mark.full
def test_missing_internal_is_named_with_the_tested_versions(at_startup):
    at_startup("import distributed; del distributed.Nanny._on_worker_exit")
    with pytest.raises(
        DaemonFailed, match=f"^The installed Dask .* distributed:Nanny._on_worker_exit,.*{TESTED}"
    ):
        sl.Cluster(nodes=1)


@pytest.mark.slow
@pytest.mark.full
def test_a_local_cluster_fails_over_with_every_optional_feature_off(at_startup):
    class Counter:
        count = 0

        def increment(self):
            self.count += 1
            return self.count

        def fast_path(self):
            return features.FAST_FRAMES.available

    at_startup(
        "from superlearner._util.private_names import PrivateNames\n"
        "PrivateNames.available = property(lambda feature: feature.fallback is None)"
    )
    with sl.Cluster(nodes=3) as cluster:
        counter = cluster.actor(Counter, name="counter", durable=True)
        assert counter.fast_path().result() is False
        assert counter.increment().result() == 1
        cluster.chaos.kill_node(cluster.sandbox("counter").info().node)
        assert counter.increment().result() == 2
