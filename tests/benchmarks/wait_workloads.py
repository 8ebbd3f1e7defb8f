"""The measurements of ``waits.py``. They also run on the latest release, so they use only what that has too.

Each function yields the seconds of its workloads and of their floors, by name. One value is for an input of a fixed
size, and two are for `size` and ten times that. Times are elapsed ones, as users wait for those.
"""

import asyncio
import contextlib
import http.client
import io
import json
import os
import random
import re
import secrets
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import cloudpickle

import superlearner as sl
from superlearner.testing import VirtualCluster, explore

Times = dict[str, list[float]]
COMMAND = ("-m", "superlearner")
#: The five slowest checks of release 0.10.0.
CHECKS = (("12", "shop"), ("22", "snapshots"), ("21", "restart"), ("15", "restart"), ("22", "store"))
DAY = 86_400


class Account:
    def __init__(self, _key=None, rows=0):
        self.rows = {number: f"{number:040d}" for number in range(rows)}
        self.count = 0

    def add(self, _note=""):
        self.count += 1
        return self.count

    def add_daily(self, day):
        self.add()
        sl.call_later(day, self.add_daily, day)

    def get(self):
        return self.count

    @sl.read_only
    def get_marked(self):
        return self.count

    async def pay(self):
        await asyncio.sleep(0.3)
        return self.add()


class Stock:
    def __init__(self, keys):
        self.counts = sl.DurableDict(dict.fromkeys(range(keys), 0))

    def add(self):
        self.counts[random.randrange(len(self.counts))] += 1


cloudpickle.register_pickle_by_value(sys.modules[__name__])  # as a notebook's class is


def timed(work: Callable[[], Any]) -> float:
    began = time.perf_counter()
    work()
    return time.perf_counter() - began


def python(*arguments: str) -> float:
    """Return the seconds of a Python command."""
    return timed(partial(subprocess.run, [sys.executable, *arguments], stdout=subprocess.DEVNULL, check=True))


def alternated(calls: Mapping[str, Callable[[], Any]], turns: int) -> dict[str, float]:
    """Return the median seconds of each call. They take turns, so that a change of speed affects all alike."""
    seen = defaultdict(list)
    for _ in range(turns):
        for name, call in calls.items():
            seen[name] += [timed(call) for _ in range(20)]
    return {name: statistics.median(times) for name, times in seen.items()}


def at_both_sizes(measure: Callable[[int], Mapping[str, float]], size: int) -> Times:
    small, large = measure(size), measure(10 * size)
    return {name: [small[name], large[name]] for name in small}


def own_folder() -> Path:
    """Enter a new folder, apart from this user's files and from any checkout. It is removed with the measurement."""
    folder = Path(tempfile.mkdtemp())
    os.chdir(folder)
    for name in (
        "JUPYTER_CONFIG",
        "JUPYTER_DATA",
        "JUPYTER_RUNTIME",
        "SUPERLEARNER_RUNTIME",
        "SUPERLEARNER_STATE",
    ):
        os.environ[f"{name}_DIR"] = str(folder / name.lower().replace("superlearner_", ""))
    os.environ["SUPERLEARNER_PROGRESS"] = str(folder / "progress.json")
    return folder


def lab(size: int) -> Iterator[Times]:
    """Start the lab and a bare JupyterLab in a folder with the course and `size` other notebooks."""
    course = own_folder() / "course"
    python(*COMMAND, "lessons", "copy", str(course))
    notebook = next(course.glob("01*.ipynb")).read_bytes()
    ours = partial(_until_it_answers, *COMMAND, "lab", str(course))
    bare = partial(_until_it_answers, "-m", "jupyterlab", "--allow-root", f"--ServerApp.root_dir={course}")

    def measure(notebooks: int) -> dict[str, float]:
        for number in range(notebooks):
            (course / f"mine_{number}.ipynb").write_bytes(notebook)
        return {"lab": ours(), "bare lab": bare()}

    yield at_both_sizes(measure, size)


def _until_it_answers(*arguments: str) -> float:
    began = time.perf_counter()
    with subprocess.Popen(
        [sys.executable, *arguments, "--no-browser"],
        env=os.environ | {"JUPYTER_TOKEN": secrets.token_hex()},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as server:
        try:
            host = next(
                found[1] for line in server.stdout if (found := re.search(r"http://(\S+?)/lab", line))
            )
            while server.poll() is None:  # JupyterLab logs its address before it listens
                with (
                    contextlib.suppress(OSError),
                    contextlib.closing(http.client.HTTPConnection(host)) as client,
                ):
                    client.request("GET", "/api")
                    client.getresponse()
                    return time.perf_counter() - began
                time.sleep(0.01)
            raise AssertionError("it exited before it was ready")
        finally:
            server.terminate()
            server.communicate()


def checks(count: int) -> Iterator[Times]:
    """Check the worked solutions of the first `count` of `CHECKS`."""
    own_folder()
    _check("01", "counter")  # for the imports
    times = {f"check {name} {id}": [_check(name, id)] for name, id in CHECKS[:count]}
    yield times | {"import": [python("-c", "import distributed")]}


def _check(name: str, id: str) -> float:
    from superlearner.teaching.definition.check import Observation
    from superlearner.teaching.definition.exercise_script import run_source, standalone
    from superlearner.teaching.definition.lesson import find_lesson
    from superlearner.teaching.learner.progress import Progress
    from superlearner.teaching.questions.context import LessonContext
    from superlearner.teaching.questions.exercises import check

    lesson = find_lesson(name)
    exercise = lesson.questions()[id]
    context = LessonContext(lesson, Progress(), None)
    with contextlib.redirect_stdout(io.StringIO()), VirtualCluster(nodes=3) as context.cluster:
        given = run_source(standalone(lesson, id), f"<{id}>")[exercise.defines]
        began = time.perf_counter()
        shown = check(context, exercise, given, None, None, Observation())
        assert shown.verdict.outcome == "passed", shown.text
        return time.perf_counter() - began


def marking(size: int) -> Iterator[Times]:
    """Mark `size` notebooks of lesson 1."""
    from class_grading import JOBS, write_class

    def measure(notebooks: int) -> dict[str, float]:
        write_class(own_folder() / "class.zip", notebooks)
        words = f"lessons grade 01 class.zip --gradebook marks.csv --html pages --jobs {JOBS}".split()
        return {"marking": python(*COMMAND, *words), "import": python("-c", "import distributed")}

    yield at_both_sizes(measure, size)


class _Downloads(Exception):
    """The site's build has reached the stage that needs the network."""


def site(size: int) -> Iterator[Times]:
    """Run the stages of ``lessons site --no-record`` that need no download, for `size` lessons."""
    from superlearner.teaching.definition.lesson import all_lessons
    from superlearner.teaching.site import build

    def stop(_stage: str) -> None:
        raise _Downloads

    def ours(lessons: list[Any]) -> None:
        folder = own_folder()
        with contextlib.suppress(_Downloads):
            build.build_site(folder / "site", lessons, record=False, progress=stop)
        files = {name: path for lesson in lessons for name, path in build.notebook_files(lesson).items()}
        build.write_edition(folder / "read", lessons, {}, files)

    def measure(count: int) -> dict[str, float]:
        lessons = all_lessons()[10 : 10 + count]  # half of the ten have walkthroughs
        seconds = timed(partial(ours, lessons))
        for lesson in lessons:
            Path(f"{lesson.name}.md").write_bytes((lesson.folder / "lesson.md").read_bytes())
        Path("index.md").write_text("# Course\n")
        options = (
            "-Q",
            "-C",
            "-D",
            "extensions=myst_parser",
            "-D",
            "html_theme=furo",
            "-D",
            "exclude_patterns=read",
        )
        return {"site": seconds, "sphinx": python("-m", "sphinx", *options, ".", "bare")}

    yield at_both_sizes(measure, size)


def commands(size: int) -> Iterator[Times]:
    """Run commands against a cluster with `size` actors, and a journal of 5,000 times as many events."""
    from superlearner.cluster.storage.connection_file import journal_path

    def measure(actors: int) -> dict[str, float]:
        own_folder()
        python(*COMMAND, "start")
        try:
            with sl.connect() as cluster:
                for number in range(actors):
                    cluster.actor(Account, name=f"shop{number}", durable=True)
            script = "import superlearner as sl; sl.connect().sandbox('shop0').call_method('add')"
            times = {
                "status": python(*COMMAND, "status"),
                "dask": python("-m", "dask", "--help"),
                "op": python(*COMMAND, "op", "call_actor", "shop0", "--method", "add"),
                "script": python("-c", script),
            }
        finally:
            python(*COMMAND, "stop", "--keep")
        _add_events(journal_path(), 5000 * actors)
        rows = f"sqlite3.connect({str(journal_path())!r}).execute('SELECT event FROM events')"
        return times | {
            "history": python(*COMMAND, "history"),
            "history --sandbox": python(*COMMAND, "history", "--sandbox", "shop1"),
            "parsing": python("-c", f"import json, sqlite3\nfor text, in {rows}: json.loads(text)"),
        }

    yield at_both_sizes(measure, size)


def _add_events(journal: Path, count: int) -> None:
    with contextlib.closing(sqlite3.connect(journal)) as database, database:
        last, at = database.execute("SELECT max(seq), max(at) FROM events").fetchone()
        for seq in range(last + 1, last + 1 + count):
            event = {"seq": seq, "at": at, "kind": "process_started", "sandbox": f"shop{seq % 100}"}
            text = json.dumps(event | {"node": "alpha", "name": "Hall", "epoch": 1, "reason_code": None})
            database.execute("INSERT INTO events VALUES (?, ?, ?, ?, ?)", (*event.values(), text))


def rest(size: int) -> Iterator[Times]:
    """Call a durable actor with an argument of `size` bytes, over HTTP and through its proxy."""
    from superlearner.arsenal.http.tokens import read

    own_folder()
    with contextlib.ExitStack() as stack:
        python(*COMMAND, "start")
        stack.callback(python, *COMMAND, "stop")
        account = stack.enter_context(sl.connect()).actor(Account, name="shop", durable=True)
        serve = [sys.executable, *COMMAND, "serve", "--json"]
        server = stack.enter_context(subprocess.Popen(serve, stdout=subprocess.PIPE, text=True))
        stack.callback(server.terminate)
        where = json.loads("".join(iter(partial(next, server.stdout), "}\n")) + "}")
        secret = next(token.secret for token in read(Path(where["token_file"])) if token.access != "read")
        headers = {"Authorization": f"Bearer {secret}", "Content-Type": "application/json"}
        client = stack.enter_context(
            contextlib.closing(http.client.HTTPConnection(urlsplit(where["url"]).netloc))
        )

        def post(note: str) -> None:
            body = json.dumps({"method": "add", "args": [note]})
            client.request("POST", "/api/v1/distributed/sandboxes/shop/calls", body, headers)
            response = client.getresponse()
            content = response.read()
            assert response.status == 200, content

        def measure(length: int) -> dict[str, float]:
            note = "x" * length
            return alternated({"rest": partial(post, note), "proxy": lambda: account.add(note).result()}, 5)

        yield at_both_sizes(measure, size)


def durable_calls(turns: int) -> Iterator[Times]:
    """Increment a counter, one call at a time, here and in a Dask actor with SQLite."""
    from distributed import Client, LocalCluster
    from peers_dask_sqlite import DaskWithSqlite

    with (
        sl.Cluster(nodes=3, state_dir=own_folder() / "cluster") as cluster,
        LocalCluster(host="127.0.0.1", n_workers=3, threads_per_worker=1, dashboard_address=None) as dask,
        Client(dask, direct_to_workers=True) as client,
    ):
        counters = {}
        for suffix, fsync in (("", False), (" fsync", True)):
            policy = sl.Checkpoint(durability="reply", fsync=fsync)
            counters[f"call{suffix}"] = cluster.actor(Account, durable=True, checkpoint=policy)
            counters[f"sqlite{suffix}"] = DaskWithSqlite(client, tempfile.mkdtemp(), fsync)
        calls = {name: partial(_wait_for, counter.add) for name, counter in counters.items()}
        yield {name: [seconds] for name, seconds in alternated(calls, turns).items()}


def _wait_for(method: Callable[[], Any]) -> None:
    method().result()


def _wait_for_all(methods: list[Any]) -> None:
    for call in [method() for method in methods]:
        call.result()


def in_flight(methods: list[Any]) -> float:
    """Return the seconds of calls that are all sent before the first result is awaited."""
    return timed(partial(_wait_for_all, methods))


def many_calls(size: int) -> Iterator[Times]:
    """Keep 100 calls in flight, to a counter and to a `DurableDict` of `size` keys, without syncing."""
    policy = sl.Checkpoint(durability="reply", fsync=False)
    with sl.Cluster(nodes=3, state_dir=own_folder() / "cluster") as cluster:
        actors = {
            "counter": cluster.actor(Account, durable=True, checkpoint=policy),
            "dict": cluster.actor(Stock, size, durable=True, checkpoint=policy),
            "plain": cluster.actor(Account, durable=False),
        }
        calls = {name: partial(_wait_for_all, [actor.add] * 100) for name, actor in actors.items()}
        yield {name: [seconds] for name, seconds in alternated(calls, 3).items()}


def payments(size: int) -> Iterator[Times]:
    """Call `size` entities of one shard, each of which awaits 0.3 s."""
    with sl.Cluster(nodes=3, state_dir=own_folder() / "cluster") as cluster:
        accounts = cluster.actors(Account, name="accounts", shards=1)
        in_flight([accounts[key].add for key in range(size)])
        yield {
            "one payment": [in_flight([accounts[0].pay])],
            "payments": [in_flight([accounts[key].pay for key in range(size)])],
        }


def reads(size: int) -> Iterator[Times]:
    """Read from a durable actor with `size` rows of 45 bytes, and write to it."""
    with sl.Cluster(nodes=3, state_dir=own_folder() / "cluster") as cluster:

        def measure(rows: int) -> dict[str, float]:
            account = cluster.actor(Account, rows=rows, durable=True)
            methods = {"write": account.add, "read": account.get, "marked read": account.get_marked}
            return alternated({name: partial(_wait_for, method) for name, method in methods.items()}, 5)

        yield at_both_sizes(measure, size)


def collections(size: int) -> Iterator[Times]:
    """Create `size` entities on eight shards, and read each; all calls are in flight together."""
    with sl.Cluster(nodes=3, state_dir=own_folder() / "cluster") as cluster:
        actors = [cluster.actor(Account, durable=True) for _ in range(8)]

        def measure(count: int) -> dict[str, float]:
            accounts = cluster.actors(Account, name=f"accounts{count}", shards=8)
            return {
                "create": in_flight([accounts[key].add for key in range(count)]),
                "actor writes": in_flight([actors[key % 8].add for key in range(count)]),
                "report": in_flight([accounts[key].get for key in range(count)]),
                "actor reads": in_flight([actors[key % 8].get for key in range(count)]),
            }

        yield at_both_sizes(measure, size)


def simulator(size: int) -> Iterator[Times]:
    """Skip `size` days of a daily timer, idle for `size` times two seconds, and explore `size` / 10 runs."""

    def days(count: int, day: int, pass_time: str) -> float:
        with VirtualCluster(nodes=3) as cluster:
            account = cluster.actor(Account, durable=True)
            account.add_daily(day).result()
            seconds = timed(partial(getattr(cluster, pass_time), count * day + day / 2))
            assert account.count == count + 1
            return seconds

    def scenario(cluster: VirtualCluster) -> None:
        account = cluster.actor(Account, durable=True)
        with cluster.chaos.explored():
            assert [account.add().result() for _ in range(3)] == [1, 2, 3]

    def without_faults() -> None:
        with VirtualCluster(nodes=3) as cluster:
            account = cluster.actor(Account, durable=True)
            assert [account.add().result() for _ in range(3)] == [1, 2, 3]

    async def wake_up(count: int) -> None:
        for _ in range(count):
            await asyncio.sleep(1e-9)

    def measure(count: int) -> dict[str, float]:
        runs = count // 10
        with VirtualCluster(nodes=3) as cluster:
            cluster.actor(Account, name="idle", durable=True)
            times = {"idle": timed(partial(cluster.sleep, 2 * count))}
        return times | {
            "skip": days(count, DAY, "skip"),
            "short days": days(count, 1, "sleep"),
            "asyncio": timed(lambda: asyncio.run(wake_up(2 * count))),
            "explore": timed(lambda: explore(scenario, runs=runs).assert_ok()),
            "plain runs": sum(timed(without_faults) for _ in range(runs)),
        }

    measure(10)  # for the imports
    yield at_both_sizes(measure, size)
