"""Shared by the tests of the arsenal: examples of operations, and three ways to run one."""

import asyncio
import itertools
import json
import os
import socket
import subprocess
import sys
import threading
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from email.message import Message
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from click.testing import CliRunner

import superlearner as sl
from superlearner.arsenal import Operation
from superlearner.arsenal.http.tokens import read
from superlearner.arsenal.json_output import to_json
from superlearner.cli.app import main
from superlearner.cluster.local.running import connect
from superlearner.server.standalone import Server

Json = Any
_ids = itertools.count(1)


@dataclass
class World:
    """A running cluster, and the objects that examples create in it."""

    cluster: sl.Cluster
    #: Values that an example passes from its setup to its check.
    stored: Any = None
    _afterwards: list[Callable[[], Any]] = field(default_factory=list)
    _fresh: list[str] = field(default_factory=list)

    def afterwards(self, undo: Callable[[], Any]) -> None:
        """Call this after the test, even if it fails, so that the next test finds three healthy nodes."""
        self._afterwards.append(undo)

    def tidy(self) -> None:
        """Undo the effects of a test's examples, and destroy its sandboxes."""
        while self._afterwards:
            self._afterwards.pop()()
        clear(self.cluster, set(self._fresh))
        self._fresh.clear()

    def fresh(self) -> str:
        """Return an id that no other example uses."""
        self._fresh.append(f"example-{next(_ids)}")
        return self._fresh[-1]

    def sandbox(self, **options: Any) -> sl.Sandbox:
        """Return a new sandbox with a server called ``Counter``, whose state is a number."""
        return self.cluster.create_sandbox(self.fresh(), "superlearner.cli.demo_app:Counter", **options)


def clear(cluster: sl.Cluster, only: set[str] | None = None) -> None:
    """Destroy the sandboxes of a cluster, or some of them."""
    ids = (
        [info.id for info in cluster.sandboxes() if only is None or info.id in only] if only != set() else []
    )
    if ids:
        cluster.ops.destroy_sandboxes(ids=ids, confirm=True)


def nothing(world: World) -> dict[str, Json]:
    """Return no parameters."""
    return {}


@dataclass(frozen=True)
class Example:
    """An example call of an operation: its JSON parameters, and a check of its result.

    `given` does the setup, again for each interface. `check` gets the JSON result and what `given` returned.
    """

    given: Callable[[World], Mapping[str, Json]]
    check: Callable[[World, Json, Mapping[str, Json]], None]


@dataclass(frozen=True)
class Answer:
    """A response of a server."""

    status: int
    #: Keyed by case-insensitive name.
    headers: Message
    body: bytes

    @property
    def json(self) -> Json:
        return json.loads(self.body)

    @property
    def code(self) -> str:
        return str(self.json["error"]["code"])


def fetch(
    url: str,
    *,
    token: str | None = None,
    method: str = "GET",
    body: Json = None,
    headers: Mapping[str, str] | None = None,
    raw: bytes | None = None,
) -> Answer:
    """Send a request to a server."""
    sent = dict(headers or {})
    if token is not None:
        sent["Authorization"] = f"Bearer {token}"
    if body is not None:
        raw = json.dumps(body).encode()
        sent.setdefault("Content-Type", "application/json")
    request = urllib.request.Request(url, data=raw, headers=sent, method=method)
    try:
        with urllib.request.urlopen(request, timeout=30) as answer:
            return Answer(answer.status, answer.headers, answer.read())
    except urllib.error.HTTPError as error:
        with error:
            return Answer(error.code, error.headers, error.read())


def by_python(world: World, operation: Operation, given: Mapping[str, Json]) -> Json:
    """Run an operation as a method."""
    confirm = {"confirm": True} if operation.dangerous else {}
    result = getattr(world.cluster.ops, operation.name)(**given, **confirm)
    return None if result is None else json.loads(to_json(result))


def by_rest(
    url: str, token: str, operation: Operation, given: Mapping[str, Json], *, confirm: bool = True
) -> Answer:
    """Run an operation by its route."""
    beside = {name: value for name, value in given.items() if name in operation.beside_path}
    query = {} if operation.takes_body else beside
    if operation.dangerous and confirm:
        query = {**query, "confirm": True}
    words = {name: as_word(value) for name, value in query.items()}
    path = f"{url}/api/v1{operation.route.fill(given)}?{urlencode(words, doseq=True)}".rstrip("?")
    return fetch(path, token=token, method=operation.method, body=beside if operation.takes_body else None)


def by_command(operation: Operation, given: Mapping[str, Json], *more: str) -> Json:
    """Run an operation as a command, on the cluster that the connection file names."""
    words = ["op", operation.name, *(str(given[name]) for name in operation.in_path)]
    for name in operation.beside_path:
        if name in given:
            value = given[name]
            option = f"--{name.replace('_', '-')}"
            many = operation.params.model_json_schema()["properties"][name].get("type") == "array"
            items = value if many else [value]
            words += [f"{option}={item if isinstance(item, str) else json.dumps(item)}" for item in items]
    if operation.dangerous:
        words.append("--confirm")
    done = CliRunner().invoke(main, [*words, *more])
    assert done.exit_code == 0, done.output
    return json.loads(done.stdout) if done.stdout.strip() else None


def as_word(value: Json) -> Any:
    if isinstance(value, list):
        return [as_word(item) for item in value]
    return value if isinstance(value, str) else json.dumps(value)


class Running:
    """A server on its own thread, like the one that `superlearner serve` runs."""

    def __init__(self, tokens: Path, **options) -> None:
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="server of a test")
        self._thread.start()
        self.served = self._do(self._start(tokens, options))
        self.url = self.served.url
        self.tokens = {token.access: token.secret for token in read(tokens)}

    def _do(self, work):
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(timeout=30)

    async def _start(self, tokens: Path, options) -> Server:
        return Server(options.pop("connect", connect), tokens, **options)

    def close(self) -> None:
        self._do(self.served.close())
        self._do(self._loop.shutdown_asyncgens())  # on Windows, this stops Tornado's selector thread
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()


@contextmanager
def serving(*options: str, **environment: str) -> Iterator[tuple[subprocess.Popen[str], Json]]:
    """Run `superlearner serve`; yield the process and its output once it is ready."""
    command = [sys.executable, "-m", "superlearner", "serve", "--json", *options]
    env = os.environ | environment
    server = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=env)
    try:
        told = ""
        while not told.endswith("}\n"):
            line = server.stdout.readline()
            assert line, server.stderr.read()
            told += line
        yield server, json.loads(told)
    finally:
        server.terminate()
        server.wait(timeout=30)
        server.stdout.close()
        server.stderr.close()


JUPYTER_TOKEN = "for-the-tests-only"
#: A base URL as on a hub.
BASE = "/user/ann/"
SETTINGS = Path(sl.__file__).parent / "cli" / "settings" / "server.json"
#: Prints its address once it is listening; its own log prints that too early.
JUPYTER_SERVER = """
import sys
from jupyter_server.serverapp import ServerApp
server = ServerApp.instance()
server.initialize(argv=sys.argv[1:])
server.io_loop.add_callback(lambda: print(server.connection_url, flush=True))
server.start()
"""


class Jupyter:
    """Jupyter's own server with the settings file that the package installs, as a process."""

    def __init__(self, folder: Path) -> None:
        config = folder / "config" / "jupyter_server_config.d"
        config.mkdir(parents=True)
        (config / "superlearner.json").write_text(SETTINGS.read_text("utf-8"), "utf-8")
        env = os.environ | {
            "JUPYTER_CONFIG_DIR": str(folder / "config"),
            "JUPYTER_RUNTIME_DIR": str(folder / "run"),
            "JUPYTER_DATA_DIR": str(folder / "data"),
            "JUPYTER_TOKEN": JUPYTER_TOKEN,
        }
        options = [f"--ServerApp.base_url={BASE}", f"--ServerApp.root_dir={folder}"]
        options += ["--ServerApp.ip=127.0.0.1", f"--ServerApp.port={unused_port()}"]
        options += ["--ServerApp.port_retries=0", "--allow-root"]
        with (folder / "log").open("w") as log:
            command = [sys.executable, "-c", JUPYTER_SERVER, *options]
            self.process = subprocess.Popen(
                command, env=env, cwd=folder, stdout=subprocess.PIPE, stderr=log, text=True
            )
        listens = self.process.stdout.readline()
        assert listens, (folder / "log").read_text("utf-8")
        self.origin = listens.strip().removesuffix(BASE)
        self.url = f"{self.origin}{BASE}superlearner"

    def fetch(self, path: str, **options: Any) -> Answer:
        headers = {"Authorization": f"token {JUPYTER_TOKEN}", **options.pop("headers", {})}
        return fetch(self.url + path, headers=headers, **options)

    def close(self) -> None:
        self.process.terminate()
        self.process.communicate(timeout=30)


def unused_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]
