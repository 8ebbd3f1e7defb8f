"""The README and the manual: examples run, links resolve, limits match the code, and lists are complete."""

import ast
import asyncio
import inspect
import json
import os
import pkgutil
import re
import subprocess
import sys
from contextlib import nullcontext, suppress
from pathlib import Path

import pytest

import superlearner.errors
from superlearner import GenServer, Reply
from superlearner.cli.app import COMMANDS
from superlearner.cluster.client.chaos import Chaos
from superlearner.cluster.node import departure
from superlearner.core.control.records import ControlPolicy
from superlearner.core.instance.stopping import MIGRATION, RESTART, RETIREMENT, SHUTDOWN
from superlearner.core.spec import SandboxSpec
from superlearner.errors import MoveFailed, ProcessDied
from superlearner.testing import VirtualCluster
from tests.support.manual_kit import PAGES, README, ROOT, blocks, name_of, needs_cluster, prose, run_examples
from tests.support.project import commands_page, settings_page

DOCS = ROOT / "docs"
each_page = pytest.mark.parametrize("page", PAGES, ids=name_of)


def rows(page: Path, heading: str = "") -> list[str]:
    """Return the first cells of the tables below a heading."""
    _, _, text = page.read_text(encoding="utf-8").partition(heading)
    return re.findall(r"^\| (.+?) \|", text, re.MULTILINE)


# -- Examples -------------------------------------------------------------------------------------------------


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "page", [page for page in PAGES if blocks(page, "pycon") and not needs_cluster(page)], ids=name_of
)
def test_examples_produce_documented_output(page: Path):
    failed, tried = run_examples(page)
    assert (failed, tried > 0) == (0, True)


def run_script(page: Path, folder: Path, section: str | None = None, *, may_log: str = "") -> str:
    """Run the only Python script of a page or section verbatim, and return its output.

    Its standard error may only have lines that contain `may_log`.
    """
    (example,) = blocks(page, "python", section)
    script = folder / "example.py"
    script.write_text(example)
    env = os.environ | {"PYTHONPATH": str(ROOT)}
    done = subprocess.run(
        [sys.executable, str(script)], capture_output=True, text=True, env=env, timeout=60, check=False
    )
    assert done.returncode == 0, done.stderr
    assert [line for line in done.stderr.splitlines() if not (may_log and may_log in line)] == []
    return done.stdout


@pytest.mark.slow
def test_the_first_example_survives_a_kill(tmp_path: Path):
    assert run_script(README, tmp_path) == "seat 1\nseat 2\n"


@pytest.mark.slow
@pytest.mark.full
def test_the_example_with_a_dask_cluster_runs(tmp_path: Path):
    assert run_script(DOCS / "dask.md", tmp_path) == "42\n"


@pytest.mark.slow
@pytest.mark.full
def test_the_parameter_server_survives_a_killed_worker(tmp_path: Path):
    pytest.importorskip("numpy")
    page = DOCS / "examples.md"
    section = "A parameter server"
    assert (
        [run_script(page, tmp_path, section, may_log="distributed.client - WARNING - Couldn't gather")]
        == blocks(page, "text", section)
        == ["steps: 4\nsame weights: True\n"]
    )


def test_the_experiment_for_authors_quotes_the_template():
    experiment, _ = blocks(DOCS / "authoring.md", "python")
    assert experiment in (ROOT / "superlearner/teaching/authoring/template/lesson.md.txt").read_text("utf-8")


def test_the_cell_for_nbgrader_extends_the_lessons_check():
    (cell,) = blocks(DOCS / "marking.md", "python")
    lesson = (ROOT / "lessons/02_someone_is_watching/lesson.md").read_text("utf-8")
    assert cell.removesuffix(".assert_passed()\n") in lesson.splitlines()


def test_the_guide_to_protocol_lessons_quotes_the_template():
    template = (ROOT / "superlearner/teaching/authoring/protocol_template/check.py.txt").read_text("utf-8")
    page = DOCS / "writing-lessons.md"
    # The drill and the challenge are not from the template; their own tests run them.
    earlier = page.read_text("utf-8").partition("## Write a protocol lesson")[0]
    excerpts = [block for block in blocks(page, "python") if block not in earlier]
    assert excerpts
    for excerpt in excerpts:
        assert ast.unparse(ast.parse(excerpt)) in ast.unparse(ast.parse(template))


def test_the_first_two_commands_are_the_lab_and_the_tests():
    lab, tests, *_ = blocks(README, "bash")
    assert lab.split(" && ") == [
        "python3 -m venv --clear .venv",  # an existing environment would keep its older Python
        # Some laptops have no wheel of a newest version. Below a dotted folder, iCloud hides an editable installation.
        '.venv/bin/pip install --only-binary :all: ".[lab]"',
        ".venv/bin/superlearner lab\n",
    ]
    assert tests.split(" && ") == [
        "python3 -m venv --clear test-venv",
        'test-venv/bin/pip install --only-binary :all: -e ".[lab,test]"',
        "test-venv/bin/pytest\n",
    ]


@pytest.mark.slow
@pytest.mark.full
def test_the_walk_through_with_curl_works():
    """Verbatim except for the port, which the system chooses."""
    env = os.environ | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
    command = [sys.executable, "-m", "superlearner", "serve", "--json"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=env, text=True) as server:
        try:
            told = ""
            while not told.endswith("}\n"):
                told += server.stdout.readline() or "}\n"
            (walk,) = blocks(DOCS / "operations.md", "sh")
            script = walk.replace("http://127.0.0.1:8765/api/v1", json.loads(told)["url"])
            script = script.replace(".venv/bin/superlearner", "superlearner").replace(
                "\ncurl ", "\necho\ncurl "
            )
            done = subprocess.run(
                ["bash", "-e", "-c", script], env=env, capture_output=True, text=True, timeout=60, check=False
            )
        finally:
            server.terminate()
            server.wait(timeout=30)
    assert done.returncode == 0, done.stdout + done.stderr
    status, made, called, moved, listed, refused, destroyed, gone, document = done.stdout.split("\n")[1:]
    assert json.loads(status)["cluster"]["total_nodes"] == 3
    assert json.loads(made)["sandbox"]["status"] == "running"
    assert json.loads(called)["answered"] == [{"target": "shop/Counter", "reply": 42}]
    assert json.loads(moved)["migration"]["sandbox"] == "shop"
    assert [row["id"] for row in json.loads(listed)["sandboxes"]] == ["shop"]
    assert json.loads(refused)["error"]["code"] == "not_confirmed"
    assert destroyed == ""
    assert json.loads(gone)["error"]["code"] == "no_sandbox"
    assert json.loads(document)["openapi"] == "3.1.0"


# -- Links and names ------------------------------------------------------------------------------------------


def anchors(page: Path) -> set[str]:
    """Return the headings of a page as links name them."""
    headings = re.findall(r"^#+ (.+)$", prose(page), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


@each_page
def test_every_link_leads_to_a_file_and_a_heading(page: Path):
    broken = []
    for target in re.findall(r"\]\(([^)\s]+)\)", prose(page)):
        path, _, anchor = target.partition("#")
        if "://" in path:
            continue
        file = (page.parent / path).resolve() if path else page
        if not file.exists() or (anchor and anchor not in anchors(file)):
            broken.append(target)
    assert not broken


def test_no_link_leads_to_a_page_that_is_empty_in_a_clone():
    assert [name_of(page) for page in PAGES if re.search(r"\]\(\S*api/\w+\.rst", prose(page))] == []


def has(file: Path, name: str) -> bool:
    """Return whether a file is the module with that name or path, or defines that name."""
    module = file.relative_to(ROOT).as_posix().removesuffix(".py").removesuffix("/__init__")
    if name.endswith(".py"):
        return file.as_posix().endswith(f"/{name}")
    if name.partition(".")[0] == "superlearner":
        return name == module.replace("/", ".")
    name = re.sub(r"^(sl|cluster|sandbox|ops)\.", "", name)  # variables of the examples
    code = file.read_text(encoding="utf-8")
    return all(
        re.search(rf"^(\s*(async )?(def|class) )?{word}\b", code, re.MULTILINE) for word in name.split(".")
    )


@each_page
def test_linked_file_contains_the_named_symbol(page: Path):
    """As in ``[`ControlPlane.send_start`](...)``."""
    links = re.findall(r"\[`([\w./]+)`\]\(([^)\s]+\.py)\)", prose(page))
    assert [name for name, path in links if not has((page.parent / path).resolve(), name)] == []


@each_page
def test_every_command_that_is_named_exists(page: Path):
    text = page.read_text(encoding="utf-8")
    assert set(re.findall(r"(?:bin/|`)superlearner ([a-z]+)", text)) <= set(COMMANDS)


# -- Limits ---------------------------------------------------------------------------------------------------

#: A phrase of the manual, and the constant in the package that its first number stands for, or that value.
#: The defaults of settings are only in the generated table.
LIMITS = {
    "damaged, or larger than 1 MiB": "teaching.room.reader:COPY_LIMIT",
    "last 64 KiB": "sandbox.spawn.output:OUTPUT_KEPT",
    "100 KiB in total": "sandbox.protocol.retries:MAX_RETRY_BYTES",
    "last 16 KiB": "sandbox.spawn.output:PAST_KEPT",
    "state over 16 KiB": "otp._processes.handler_savepoints:MAX_SMALL",
    "128 KiB": "sandbox.payloads.parcel:LARGE",
    "state of 1 MiB": "core.durability.checkpoints:LARGE",
    "at most 8 checkpoints": "core.durability.set_aside:MAX_SET_ASIDE",
    "adds up to 8 KiB": "core.durability.change_log:TAIL",
    "from 1,000 such items": "pickling.objects.inline_items:_MANY",
    "of up to 64 KiB": "pickling.objects.inline_items:MAX_EMBEDDED",
    "1,000 items in all": "pickling.savepoints.outside_data:MAX_ITEMS",
    "The first 200 that": "pickling.savepoints.installed_variables:MAX_VARIABLES",
    "from 50 of those": "pickling.objects.inline_items:_MANY_NESTED",
    "up to 64 in flight": "core.durability.stored_calls:WINDOW",
    "A result may have 128 MiB": "core.durability.steps:MAX_RESULT",
    "100,000 pending calls": "core.durability.stored_calls:MAX_CALLS",
    "256 characters or digits": "core.durability.shards:MAX_KEY",
    "at most 1,000 methods wait": "core.durability.entity_queues:MAX_WAITING",
    "at most 256 shards": "core.durability.shards:MAX_SHARDS",
    "64 MiB of arguments": "core.durability.stored_calls:MAX_BYTES",
    "After 60 s without an answer": "core.durability.stored_calls:PATIENCE",
    "at most 30 s after its start": "core.durability.stored_calls:MAX_HOLD",
    "last 16 replaced": "pickling.classes.reloads:_MAX_SUPERSEDED",
    "16 MiB": "sandbox.state_files:MAX_INLINE_STATE_SIZE",
    "are held for up to 2 s": "cluster.control.backups:MAX_HOLD",
    "512 MiB": "cluster.node.replicator:MAX_LEFT_SIZE",
    "256 MiB in a simulated": "sandbox.protocol.frames:MAX_FRAME",
    "may have up to 64 MiB": "cluster.client.connection.validation:APPLICATION_LIMIT",
    "200 MiB": "core.health.thresholds:DISK_LOW_BELOW",
    "fit into 256 KiB": "core.durability.conditional_writes:INLINE",
    "8 MiB parts": "cluster.storage.bucket:_PART",
    "A level has 50 rows": "sandbox.host.reports.state_tree:PAGE",
    "5,000 values": "sandbox.host.reports.state_tree:MAX_ROWS",
    "200,000 requests": "sandbox.instance.request_queue:MAX_REQUESTS",
    "256 MiB of unread": "sandbox.instance.request_queue:MAX_QUEUED_BYTES",
    "100,000 messages while": "cluster.node.message_sender:MAX_QUEUED",
    "256 MiB in transit": "cluster.node.message_sender:MAX_QUEUED_BYTES",
    "100,000 deferred": "cluster.node.client_server:MAX_DEFERRED",
    "queue below 1 MiB": "sandbox.instance.backlog:SHORT_QUEUE",
    "returns at least 1 s": "otp._processes.slow_calls:SLOW_CALL",
    "Within any 5 s": "otp._processes.slow_calls:RECORD_EVERY",
    "100 are reserved": "cluster.client.actors.call_slots:RESERVED_SLOTS",
    "250 calls": "cluster.client.actors.call_slots:MAX_DURABLE_CALLS",
    "20,000 characters of each": "cluster.client.output.cell_output:MAX_PER_SANDBOX",
    "100,000 characters in all": "cluster.client.output.cell_output:MAX_PER_CELL",
    "1 s after a cell": "cluster.client.output.cell_output:GRACE",
    "at most 5 such exceptions": "cluster.client.actors.unread_errors:MAX_LOGGED",
    "in a period of 10 s": "cluster.client.actors.unread_errors:INTERVAL",
    "up to 32 exceptions": "sandbox.payloads.error_chains:MAX_CHAINED",
    "up to 100 per second": "cluster.node.worker_log:MAX_LINES_PER_SECOND",
    "up to 5 s for actor calls": "cluster.client.actors.owner:CLOSE_TIMEOUT",
    "five minutes to finish": "cluster.control.actor_collector:DRAIN_TIMEOUT",
    "unresponsive node after 0.5 s": "core.durability.replies:OPTIONAL_TIMEOUT",
    "background every 2 s": "core.durability.retention:SYNC_INTERVAL",
    "ten times the duration": "core.durability.checkpoint_pace:DELAY_FACTOR",
    "unsaved for 10 s": "core.durability.overdue_changes:MINIMUM",
    "dies three times": "core.retry:MAX_DEATHS",
    "after 5 minutes": "core.scheduling.lease:MAX_SUSPENSION",
    "15 s of saving": "cluster.control.job_stops:SAVE_TIMEOUT",
    "7 s if the program exits": "cluster.control.job_stops:SAVE_TIMEOUT_AT_EXIT",
    "the pause expires after 20 s": "cluster.client.sandboxes.hanging_calls:PAUSE_LEASE",
    "five minutes to become a node": "core.scheduling.demand:START_TIMEOUT",
    "no worker after 30 s": "core.health.alert_rules:REPLACED_WITHIN",
    "10,000 samples": "core.health.samples:KEPT",
    "10,000 of each kind": "cluster.storage.journal:ROUTINE_KEPT",
    "ten most recent": "core.control.version_history:MAX_VERSIONS",
    "up to 15 s for the sandboxes": "cli.restore_report:_WAIT",
    "160 characters": "core.message_reports:MAX_TEXT",
    "600 messages": "sandbox.host.reports.message_reporter:BURST",
    "then 100 per second": "sandbox.host.reports.message_reporter:RATE",
    "20,000 events": "views.replay.recording:LIMIT",
    "30,000 message reports": "views.replay.recording:MAX_REPORTS",
    "5,000 messages": "sandbox.host.reports.message_reporter:RECORDING_BURST",
    "Up to 40 calls": "views.replay.folding:MAX_CALLS",
    "1,000 characters of a state": "sandbox.host.reports.state_reports:MAX_STATE",
    "400 events": "cluster.client.live_snapshot:EVENTS",
    "12 metrics": "views.panels.sweep_point:MAX_METRICS",
    "10,000 values": "views.panels.sweep_point:MAX_SERIES_LENGTH",
    "for 45 s": "views.live.audience:TIMEOUT",
    "40 more runs": "testing.exploration.search:_SHRINK_RUNS",
    "more than 3,000 steps": "testing.exploration.network_shrinker:_LONGEST_WAIT",
    "100 members": "testing.network.simulation.spec:MAX_MEMBERS",
    "5,000 steps": "testing.network.deployment.step_log:MAX_STEPS",
    "stopped after 10 s": "testing.virtual.runaway_handlers:LIMIT",
    "reply within 5 s": "teaching.grading.trial:STEP_TIMEOUT",
    "six steps": "teaching.grading.failure_explanation:STEPS",
    "120 s": "teaching.authoring.dry_run:STEP_LIMIT",
    "500 files": "teaching.authoring.package:MAX_FILES",
    "and 50 MiB": "teaching.authoring.package:MAX_BYTES",
    "up to 8 MiB": "teaching.export.parsing:FILE_LIMIT",
    "unpack to 2,048 MiB": "teaching.submissions.collection:DOWNLOAD_LIMIT",
    "unpack to 64 MiB": "teaching.export.inputs:ARCHIVE_LIMIT",
    "`shutdown` | 30 s": SandboxSpec("shop").start_timeout,
    '`"report"`, 5 s': SandboxSpec("shop").unresponsive_after,
    "5 such attempts": ControlPolicy().max_restarts,
    "attempts in 60 s": ControlPolicy().max_seconds,
}
#: The docstrings that state some of these limits in place of a page, or as well.
DOCSTRINGS = (
    "superlearner:Checkpoint",
    "superlearner:DurableDict",
    "superlearner:Sandbox.checkpoints",
    "superlearner:Sandbox.inspect",
    "superlearner:Cluster.actor",
    "superlearner:Cluster.alerts",
    "superlearner:Cluster.migrate_sandbox",
    "superlearner.cluster.client.actors.proxy:Actor",
    "superlearner.pickling.classes.reloads",
    "superlearner.views:Recording",
    "superlearner.views:series_panel",
    "superlearner.views:sweep",
    "superlearner.testing:explore",
    "superlearner.teaching:Exercise",
    "superlearner.cli.lessons:show_class",
)
#: The limits that both a page and one of those docstrings state.
REPEATED = {
    "state of 1 MiB",
    "at most 8 checkpoints",
    "from 1,000 such items",
    "A level has 50 rows",
    "250 calls",
    "gives it 5 s",
    "up to 5 s for actor calls",
    "five minutes to finish",
    "unsaved for 10 s",
    "600 messages",
    "30,000 message reports",
    "then 100 per second",
    "20,000 events",
    "200 steps",
    "12 metrics",
    "10,000 values",
}
NUMBERS = {"three": 3, "five": 5, "six": 6, "ten": 10}
UNITS = {"KiB": 2**10, "MiB": 2**20, "minutes": 60}


def quantity(phrase: str) -> float:
    """Return the first number in a phrase, in bytes or seconds if it has a unit."""
    number, unit = re.findall(rf"\b(\d[\d,.]*|{'|'.join(NUMBERS)})\b ?(\w*)", phrase)[0]
    return (NUMBERS.get(number) or float(number.replace(",", ""))) * UNITS.get(unit, 1)


@pytest.fixture(scope="module")
def manual() -> str:
    """All prose and the `DOCSTRINGS`, without line breaks."""
    texts = [*map(prose, PAGES), *(pkgutil.resolve_name(name).__doc__ for name in DOCSTRINGS)]
    return " ".join(word for text in texts for word in text.split())


@pytest.mark.parametrize("phrase", LIMITS)
def test_a_limit_is_stated_once_and_matches_the_code(phrase: str, manual: str):
    value = LIMITS[phrase]
    if isinstance(value, str):
        value = pkgutil.resolve_name(f"superlearner.{value}")
    assert manual.count(phrase) == (2 if phrase in REPEATED else 1)
    assert quantity(phrase) == value


def test_the_table_of_deadlines_matches_the_code():
    table = (ROOT / "docs/sandboxes-reference.md").read_text("utf-8").partition("| Deadline for")[2]
    stated = [list(map(float, re.findall(r"([\d.]+) s\b", row))) for row in table.splitlines()[2:7]]
    kinds = MIGRATION, RESTART, SHUTDOWN
    assert stated == [
        [kind.backlog for kind in kinds],
        [kind.calls for kind in kinds],
        [kind.handlers for kind in kinds],
        [MIGRATION.handover, SHUTDOWN.handover, RETIREMENT.handover],
        [RESTART.methods, departure._SAVE_TIMEOUT, departure._RETIRED_SAVE_TIMEOUT],
    ]


class SlowServer(GenServer):
    async def handle_call(self, seconds, sender, state):
        return Reply(await asyncio.sleep(seconds, "done"), state)


class SlowActor:
    async def wait(self, seconds):
        return await asyncio.sleep(seconds, "done")


@pytest.mark.slow
@pytest.mark.parametrize("late", [False, True])
def test_a_migration_waits_for_a_handler_as_long_as_stated(late: bool):
    stated = MIGRATION.calls + MIGRATION.handlers

    async def program():
        async with VirtualCluster(asynchronous=True) as cluster:
            box = await cluster.create_sandbox("slow", SlowServer, node="alpha")
            call = asyncio.ensure_future(box.call("SlowServer", stated + (1 if late else -1), timeout=60))
            await cluster.sleep(0.1)
            await cluster.migrate_sandbox("slow", "beta")
            with pytest.raises(ProcessDied) if late else nullcontext():
                assert await call == "done"

    asyncio.run(program())


@pytest.mark.slow
def test_a_migration_waits_for_a_method_until_the_move_timeout(manual: str):
    (stated,) = map(int, re.findall(r"`move-timeout` \| `(\d+)`", manual))
    with VirtualCluster() as cluster:
        call = cluster.actor(SlowActor, name="slow", node="alpha").wait(stated + 2)
        cluster.sleep(0.1)
        began = cluster.time()
        with pytest.raises(MoveFailed):
            cluster.migrate_sandbox("slow", "beta")
        assert cluster.time() - began == pytest.approx(stated, abs=1)
        assert call.result() == "done"


# -- Options --------------------------------------------------------------------------------------------------

#: The name in the heading of each table of options, and what it stands for.
OPTIONS = {
    "cluster.actor": "superlearner:Cluster.actor",
    "create_sandbox": "superlearner:Cluster.create_sandbox",
    "create_group": "superlearner:Cluster.create_group",
    "sl.connect": "superlearner:connect",
    "sl.Cluster": "superlearner:Cluster",
    "sl.Checkpoint": "superlearner:Checkpoint",
    "sl.Resources": "superlearner:Resources",
    "child": "superlearner.otp:child",
    "supervisor": "superlearner.otp:supervisor",
    "Network": "superlearner.testing:Network",
    "explore": "superlearner.testing:explore",
    "VirtualCluster": "superlearner.testing:VirtualCluster",
    "Cell": "superlearner.testing:Cell",
    "Row": "superlearner.testing:Row",
    "series_panel": "superlearner.views:series_panel",
    "sweep": "superlearner.views:sweep",
    "Finale": "superlearner.teaching:Finale",
}


@pytest.fixture(scope="module")
def option_tables() -> dict[str, str]:
    """The rows of the tables of options, by the name in their heading."""
    tables = dict.fromkeys(OPTIONS, "")
    for page in PAGES:
        for name, body in re.findall(r"\| Option of `(.+?)` .*\n((?:\|.*\n)+)", page.read_text("utf-8")):
            assert name in OPTIONS
            tables[name] += body
    return tables


@pytest.mark.parametrize("function", OPTIONS)
def test_a_table_of_options_matches_the_signature(function: str, option_tables: dict[str, str]):
    """It has every optional parameter. A default is compared if it is a literal in backticks."""
    parameters = inspect.signature(pkgutil.resolve_name(OPTIONS[function])).parameters.values()
    defaults = {one.name: one.default for one in parameters if one.default is not one.empty}
    listed = []
    for first, second in re.findall(r"^\| (.+?) \|(.*?)\|", option_tables[function], re.MULTILINE):
        names = re.findall(r"`(\w+)`", first)
        listed += names
        for name, stated in zip(names, re.findall(r"`(.+?)`", second), strict=False):
            with suppress(ValueError):  # not a literal
                assert ast.literal_eval(stated) == defaults[name], name
    assert sorted(listed) == sorted(name for name in defaults if not name.startswith("_"))


# -- Complete lists -------------------------------------------------------------------------------------------


def test_the_index_lists_every_page():
    text = (DOCS / "index.md").read_text(encoding="utf-8")
    assert [page.name for page in DOCS.glob("*.md") if f"({page.name})" not in text] == ["index.md"]


def test_the_settings_page_matches_the_schema():
    text = settings_page.PAGE.read_text(encoding="utf-8")
    assert settings_page.page(text) == text, "run `python -m tests.support.project.settings_page`"


SHOW_FIGURES = """
import json, page

results = json.loads(page.RESULTS.read_text("utf-8"))
outdated = [path.name for path, text in page.pages(results).items() if text != path.read_text("utf-8")]
print(outdated, [name for name in page.NAMES if name not in results["figures"]])
"""


def test_the_manual_and_the_readme_show_every_stored_figure():
    command = [sys.executable, "-c", SHOW_FIGURES]
    assert subprocess.check_output(command, cwd=ROOT / "tests" / "benchmarks", text=True) == "[] []\n"


def test_every_environment_variable_is_explained():
    code = "".join(path.read_text(encoding="utf-8") for path in (ROOT / "superlearner").rglob("*.py"))
    named = set(re.findall(r"\bSUPERLEARNER_[A-Z]+(?:_[A-Z]+)*\b", code))
    assert named <= set(
        re.findall(r"^\| `(\w+)` \|", (DOCS / "settings.md").read_text(encoding="utf-8"), re.MULTILINE)
    )


def test_the_table_of_commands_and_operations_is_up_to_date():
    text = commands_page.PAGE.read_text(encoding="utf-8")
    assert commands_page.page() == text, "run `python -m tests.support.project.commands_page`"


def test_the_notes_of_every_lesson_are_linked():
    text = prose(DOCS / "notes.md")
    assert [page.name for page in DOCS.glob("notes/*.md") if f"(notes/{page.name})" not in text] == []


def test_every_fault_is_listed():
    listed = " ".join(rows(DOCS / "chaos.md", "## Faults"))
    assert [name for name in vars(Chaos) if not name.startswith("_") and f"`{name}(" not in listed] == []


def test_errors_match_the_manual():
    found = re.findall(
        r"^\| (`\w+`.*?) \| (True|False) \|", (DOCS / "guarantees.md").read_text("utf-8"), re.MULTILINE
    )
    assert found
    for names, definite in found:
        for name in re.findall(r"`(\w+)`", names):
            assert str(getattr(superlearner.errors, name).definite) == definite, name


@pytest.mark.parametrize(
    "folder", re.findall(r"^\| `([^`]+)` \|", prose(DOCS / "architecture.md"), re.MULTILINE)
)
def test_every_folder_on_the_map_exists(folder: str):
    assert (ROOT / folder).exists()


def test_the_map_shows_every_package():
    packages = {path.parent.name for path in (ROOT / "superlearner").glob("*/__init__.py")}
    listed = rows(DOCS / "architecture.md", "## Folders")
    assert {f"`superlearner/{name}/`" for name in packages} <= set(listed)
