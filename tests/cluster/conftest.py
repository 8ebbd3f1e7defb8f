import itertools
import socket
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from unittest import mock

import pytest

import superlearner as sl
from superlearner.cluster.local.launch import start_daemon, stop_daemon
from superlearner.cluster.storage.connection_file import ConnectionInfo
from superlearner.cluster.wire import channel
from superlearner.cluster.wire.names import node_names
from tests.support.cluster.cluster_kit import destroy_all
from tests.support.cluster.program_kit import Program

#: Modules that leave a cluster unchanged. They share one, because starting it takes seconds.
SHARING = {
    "test_actors.py",
    "test_actor_contract.py",
    "test_actor_futures.py",
    "test_actor_timers.py",
    "test_bad_input.py",
    "test_between_sandboxes.py",
    "test_call_batches.py",
    "test_call_metrics.py",
    "test_connect.py",
    "test_dual_manager.py",
    "test_durable_calls.py",
    "test_durable_dict.py",
    "test_hostile.py",
    "test_inspection.py",
    "test_interrupted_calls.py",
    "test_large_messages.py",
    "test_libraries_in_actors.py",
    "test_manager_contract.py",
    "test_manual_examples.py",
    "test_new_syntax.py",
    "test_offers.py",
    "test_prometheus.py",
    "test_sandboxes.py",
    "test_script_output.py",
    "test_shared_contract.py",
    "test_stored_calls.py",
    "test_timer_checkpoints.py",
    "test_two_programs.py",
    "test_tasks_of_two_programs.py",
}
_ids = itertools.count(1)
#: The shared cluster, if it is running, and its cleanup.
_running: list[ConnectionInfo] = []
_shared = ExitStack()


@pytest.fixture(scope="module")
def shared_cluster(lasting_daemons: set[int]) -> Iterator[ConnectionInfo]:
    """The cluster that some modules share.

    It is started again if tests of other folders ran in between, or if a module has left it unhealthy: the alert about
    an actor that was destroyed with pending calls outlives it by minutes.
    """
    if not _running:
        connection = start_daemon(node_names(3), detached=False)
        _running.append(connection)
        lasting_daemons.add(connection.pid)
        _shared.callback(_running.clear)
        _shared.callback(lasting_daemons.discard, connection.pid)
        _shared.callback(stop_daemon, connection)
    yield _running[0]
    with sl.connect(_running[0].address, security=_running[0].security) as left:
        # The event precedes its alert.
        is_spoilt = left.events(kind="state_lost") or left.status().cluster_health != "healthy"
    if is_spoilt:
        _shared.close()


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(nextitem: pytest.Item | None) -> None:
    """Stop the shared cluster if the next test is outside this folder."""
    if nextitem is None or not nextitem.path.is_relative_to(Path(__file__).parent):
        _shared.close()


@pytest.fixture(scope="module")
def lasting(request: pytest.FixtureRequest) -> bool:
    """Start the shared cluster before the leak check begins."""
    if request.path.name in SHARING:
        request.getfixturevalue("shared_cluster")
    return False


@pytest.fixture(scope="module")
def cluster(request: pytest.FixtureRequest) -> Iterator[sl.Cluster]:
    """A cluster of three nodes: the module's own, or the shared one."""
    if request.path.name not in SHARING:
        with sl.Cluster(nodes=3) as running:
            yield running
        return
    shared = request.getfixturevalue("shared_cluster")
    with sl.connect(shared.address, security=shared.security) as running:
        yield running
        destroy_all(running)


@pytest.fixture
def fresh() -> str:
    """An id that no other test uses."""
    return f"shop-{next(_ids)}"


@pytest.fixture
def no_unix_socket(monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients in this process call nodes as they would from another machine."""
    monkeypatch.setattr(channel, "connect_nearby", mock.AsyncMock(return_value=None))


@pytest.fixture
def unused_port() -> int:
    """A port on which nothing listens."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


@pytest.fixture(scope="module")
def s3_endpoint(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The endpoint of a real S3 server on loopback."""
    from tests.support.cluster.s3_kit import find_weed, s3_server

    with s3_server(find_weed(), tmp_path_factory.mktemp("s3")) as endpoint:
        yield endpoint


@pytest.fixture(scope="module")
def programs(cluster, shared_cluster, tmp_path_factory):
    """Two clients of the shared cluster, each in its own process."""
    both = [Program(tmp_path_factory.mktemp("program"), shared_cluster) for _ in range(2)]
    yield both
    for program in both:
        program.process.communicate()
