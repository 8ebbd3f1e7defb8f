from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.cluster.local.launch import start_daemon, stop_daemon
from superlearner.cluster.storage.connection_file import find_connection
from superlearner.cluster.wire.names import node_names
from tests.support.arsenal.arsenal_kit import Jupyter, Running, World, clear

#: Stops the shared cluster, if it is running.
_shared = ExitStack()


@pytest.fixture(scope="module")
def shared_cluster(
    request: pytest.FixtureRequest, leaving_nothing: Callable[[], AbstractContextManager[None]]
) -> None:
    """A local cluster of three nodes for all modules here, as ``superlearner start`` starts one.

    A module that sets ``READS_HEADLINE`` gets a new one, since an earlier module's loss stays there for minutes.
    """
    if getattr(request.module, "READS_HEADLINE", False):
        _shared.close()
    if find_connection() is None:
        _shared.enter_context(leaving_nothing())
        _shared.callback(stop_daemon, start_daemon(node_names(3), detached=True))


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(nextitem: pytest.Item | None) -> None:
    """Stop the shared cluster if the next test is in another folder, because those start their own."""
    if nextitem is None or nextitem.path.parent != Path(__file__).parent:
        _shared.close()


@pytest.fixture(scope="module")
def lasting(request: pytest.FixtureRequest) -> bool:
    """Whether this module uses the shared cluster, which is then started before the leak check begins."""
    here = (item for item in request.session.items if item.path == request.path)
    uses = any("shared_cluster" in item.fixturenames for item in here)
    if uses:
        request.getfixturevalue("shared_cluster")
    return uses


@pytest.fixture(scope="module")
def cluster(shared_cluster: None) -> Iterator[sl.Cluster]:
    """The shared cluster, without sandboxes."""
    with sl.connect() as running:
        yield running
        clear(running)


@pytest.fixture(scope="module")
def world(cluster: sl.Cluster) -> World:
    """The cluster, and the objects that examples create in it."""
    return World(cluster)


@pytest.fixture(autouse=True)
def as_it_was(request: pytest.FixtureRequest) -> Iterator[None]:
    """Undo the effects of a test's examples on the cluster."""
    yield
    if "world" in request.fixturenames:
        request.getfixturevalue("world").tidy()


@pytest.fixture(scope="module")
def server(cluster: sl.Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    """A server of the cluster's operations."""
    running = Running(tmp_path_factory.mktemp("tokens") / "tokens.json")
    try:
        yield running
    finally:
        running.close()


@pytest.fixture(scope="module")
def jupyter(cluster: sl.Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Jupyter]:
    """A Jupyter server with the cluster's operations."""
    running = Jupyter(tmp_path_factory.mktemp("jupyter"))
    try:
        yield running
    finally:
        running.close()
