"""The import rules between layers, and between test modules."""

import ast
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from functools import cache
from graphlib import TopologicalSorter
from itertools import accumulate
from pathlib import Path

import pytest

from superlearner._util.stored_names import STORED_NAMES
from tests.support.browser_kit import MISSING, without

ROOT = Path(__file__).parents[2]
PACKAGE = ROOT / "superlearner"

#: Each layer may import those before it. `superlearner` itself (the public names, resolved lazily) is at the level
#: of the highest layer that it exports from.
LAYERS = (
    "_util.node_names", "_util.user_code", "errors", "_util", "setting",
    "core", "pickling", "otp", "sandbox", "arsenal", "cluster", "superlearner", "testing", "examples", "views",
    "server", "teaching", "cli", "__main__",
)  # fmt: skip

#: The layers within some packages. Each may import those before it.
INNER_LAYERS = {
    "superlearner.pickling": ("classes", "objects", "savepoints", "conversion", "other_python"),
    "superlearner.sandbox": (
        "payloads", "limits", "state_files", "protocol", "calls", "actors", "host", "spawn", "instance",
    ),
    "superlearner.cluster.client": ("output", "connection", "sandboxes", "actors"),
    "superlearner.cluster": ("dask_compat", "wire", "storage", "client", "node", "control", "local"),
    "superlearner.testing.network": (
        "simulation", "strategies", "tracing", "deployment", "python_text", "python_script", "run",
    ),
    "superlearner.views": (
        "text", "stage", "controls", "web", "live", "charts", "replay", "debugger", "panels", "widgets",
    ),
    "superlearner.teaching": (
        "definition", "learner", "grading", "housekeeping", "export", "ui", "loader", "protocols", "drill",
        "questions", "authoring", "submissions", "marking", "site", "room", "content",
    ),
}  # fmt: skip

#: Exempt from the layers: IPython's display hooks may import the view that renders their object.
DISPLAY_HOOK = re.compile(r"_repr_\w+_|_ipython_display_")
#: The only other exemptions, each as the importer and what it imports.
EXEMPT = {
    (f"superlearner.{importer}", f"superlearner.{target}")
    for importer, target in (
        # `NetworkRun.save`, `Network.run` and `Network.deploy` import these when they are called.
        ("testing.network.run", "views.debugger.files"),
        ("testing.network.simulation.spec", "testing.network.run"),
        ("testing.network.simulation.spec", "testing.network.deployment"),
        ("testing.network.simulation.spec", "testing.network.deployment.watched"),
        # Like a display hook, `Cluster.record` imports its view when it is called; the other is its annotation.
        ("cluster.client.manager", "views.replay.block_recording"),
        ("cluster.client.manager", "views.replay.recording"),
        # So does `Classroom.watch`.
        ("teaching.ui.classroom", "teaching.room.view"),
        # Only for the annotation of `Exercise.finale`.
        ("teaching.definition.check", "teaching.protocols.finale"),
        # Only for annotations in the code behind `NetworkRun.as_python`.
        ("testing.network.python_script", "testing.network.run"),
    )
}

#: The subpackages of these packages are groups by subject, not layers, and may import each other.
UNLAYERED = {"superlearner.core"}

#: The helpers that `core` may use.
PURE_UTILITIES = tuple(
    f"superlearner._util.{name}"
    for name in (
        "durations",
        "fast_dataclass",
        "immutable",
        "signatures",
        "stderr_tail",
        "terminal_text",
        "value_text",
    )
)

MODULES = sorted(PACKAGE.rglob("*.py"))


def layer(module: str) -> int:
    """Return the index in `LAYERS` of `module`, a dotted name below ``superlearner``."""
    parts = module.split(".")
    names = (".".join(parts[1:3]), parts[1]) if len(parts) > 1 else ("superlearner",)
    return next(LAYERS.index(name) for name in names if name in LAYERS)


def inner_layer(module: str, package: str) -> int | None:
    """Return the index of `module` in the `INNER_LAYERS` of `package`; None if it is in none of them."""
    part = module.removeprefix(f"{package}.").partition(".")[0]
    return INNER_LAYERS[package].index(part) if part in INNER_LAYERS[package] else None


def is_above(imported: str, importer: str) -> bool:
    if layer(imported) != layer(importer):
        return layer(imported) > layer(importer)
    for package in INNER_LAYERS:
        here, there = inner_layer(importer, package), inner_layer(imported, package)
        if here is not None and (imported == package or (there is not None and there > here)):
            return True
    return False


@cache
def dotted(path: Path) -> str:
    parts = path.relative_to(ROOT).with_suffix("").parts
    return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)


def outside_display_hooks(node: ast.AST) -> Iterator[ast.AST]:
    """Yield `node` and its descendants, skipping the bodies of display hooks, and expressions, which import nothing."""
    yield node
    if not (isinstance(node, ast.FunctionDef) and DISPLAY_HOOK.fullmatch(node.name)):
        for child in ast.iter_child_nodes(node):
            if not isinstance(child, ast.expr):
                yield from outside_display_hooks(child)


def imported(
    path: Path, walk: Callable[[ast.AST], Iterator[ast.AST]] = ast.walk
) -> Iterator[tuple[str, int]]:
    """Yield every module that `path` imports anywhere, also inside functions, with the line."""
    package = dotted(path) if path.name == "__init__.py" else dotted(path).rpartition(".")[0]
    for node in walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            yield from ((alias.name, node.lineno) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = node.module or ""
            if node.level:
                above = package.split(".")[: len(package.split(".")) - node.level + 1]
                base = ".".join([*above, base] if base else above)
            # `from superlearner import core` names a module, `from superlearner.core import spec` as well.
            for alias in node.names:
                inner = f"{base}.{alias.name}"
                yield (inner if is_module(inner) else base), node.lineno


@cache
def is_module(name: str) -> bool:
    path = ROOT.joinpath(*name.split("."))
    if not (name.startswith("superlearner.") and path.parent.is_dir()):
        return False
    # Where the file system ignores case, a path named after the class `Cluster` exists.
    return path.name in names_in(path.parent)


@cache
def names_in(folder: Path) -> set[str]:
    return {entry.name.removesuffix(".py") for entry in folder.iterdir()}


@cache
def dependencies(path: Path) -> list[tuple[str, int]]:
    """Return the package's own modules that `path` imports outside display hooks, with the line."""
    return [
        (name, line)
        for name, line in imported(path, outside_display_hooks)
        if name.split(".")[0] == "superlearner" and (dotted(path), name) not in EXEMPT
    ]


def test_imports_point_down_only():
    upward = [
        f"{dotted(path)}:{line} imports {name}"
        for path in MODULES
        if path != PACKAGE / "__init__.py"  # it lazily exports names from every layer
        for name, line in dependencies(path)
        if is_above(name, dotted(path))
    ]
    assert not upward, f"imports from a higher layer: {upward}"


@pytest.mark.parametrize(
    "package",
    [
        "superlearner.pickling",
        "superlearner.sandbox",
        "superlearner.teaching",
        "superlearner.testing.network",
    ],
)
def test_every_module_belongs_to_an_inner_layer(package: str):
    modules = [name for name in map(dotted, MODULES) if name.startswith(f"{package}.")]
    assert [name for name in modules if inner_layer(name, package) is None] == []


def test_every_exemption_is_needed():
    paths = {dotted(path): path for path in MODULES}
    assert [
        (importer, target) for importer, target in EXEMPT if target not in dict(imported(paths[importer]))
    ] == []


def test_no_module_is_imported_by_its_stored_name():
    """Such an import would evade the layers."""
    former = [
        f"{dotted(path)}:{line} imports {name}"
        for path in MODULES
        for name, line in dependencies(path)
        if name.removeprefix("superlearner.") in STORED_NAMES
    ]
    assert not former


def test_packages_import_each_other_without_cycles():
    graph: dict[str, set[str]] = {}
    packages = {dotted(path) for path in MODULES if path.name == "__init__.py"}
    for path in MODULES:
        for name, _ in dependencies(path):
            if layer(name) < LAYERS.index("errors"):
                continue  # these modules of `_util` are layers of their own, below the rest of it
            # Attribute the import to the two sibling packages at which the names diverge.
            here, there = (accumulate(each.split("."), "{}.{}".format) for each in (dotted(path), name))
            importer, target = next(((a, b) for a, b in zip(here, there, strict=False) if a != b), ("", ""))
            if {importer, target} <= packages and importer.rpartition(".")[0] not in UNLAYERED:
                graph.setdefault(importer, set()).add(target)
    assert "superlearner.core" in graph["superlearner.cluster"]
    TopologicalSorter(graph).prepare()  # raises CycleError, which names the packages


def cycle_through(module: str) -> set[str]:
    """Return the modules that `module` imports and that import it, also indirectly, lazily or for types."""
    graph = all_imports()
    return {name for name in reachable(graph, module) if name in graph and module in reachable(graph, name)}


@cache
def all_imports() -> dict[str, set[str]]:
    """Leaves out the package itself, which lazily exports names from every layer."""
    return {dotted(path): dict(imported(path)).keys() - {"superlearner"} for path in MODULES}


def reachable(graph: dict[str, set[str]], start: str) -> set[str]:
    found: set[str] = set()
    frontier = graph[start]
    while frontier:
        found |= frontier
        frontier = {name for each in frontier for name in graph.get(each, ())} - found
    return found


@pytest.mark.parametrize(
    "module",
    [
        "cli.doctor",
        "cluster.client.actors.failed_calls",
        "cluster.client.history",
        "cluster.client.manager",
        "cluster.client.sandboxes.handle",
        "cluster.dask_compat.streams",
        "teaching.definition.lesson_files",
        "views.cluster_display",
        "views.debugger.display",
    ],
)
def test_module_is_in_no_import_cycle(module: str):
    """Display hooks count here. A view states what it needs as a `Protocol`; see `views/subjects.py`."""
    assert not cycle_through(f"superlearner.{module}")


def test_the_client_has_no_import_cycle():
    """Imports for types count too."""
    graph = {dotted(path): dict(dependencies(path)) for path in modules_in("cluster/client")}
    TopologicalSorter(graph).prepare()


def test_private_otp_modules_are_imported_only_via_lowlevel():
    private = [
        f"{dotted(path)}:{line} imports {name}"
        for path in MODULES
        if not path.is_relative_to(PACKAGE / "otp")
        for name, line in dependencies(path)
        if name.startswith("superlearner.otp._")
    ]
    assert not private, f"use superlearner.otp.lowlevel: {private}"


def modules_in(package: str) -> list[Path]:
    paths = sorted((PACKAGE / package).rglob("*.py"))
    assert paths, f"{package} has moved"
    return paths


def test_testing_imports_neither_arsenal_nor_views():
    forbidden = [
        f"{dotted(path)}:{line} imports {name}"
        for path in modules_in("testing")
        for name, line in dependencies(path)
        if name.startswith(("superlearner.arsenal", "superlearner.views"))
    ]
    assert not forbidden, f"the test kit must work without operations and views: {forbidden}"


def test_core_imports_only_the_standard_library_and_itself():
    effects = {
        "asyncio",
        "threading",
        "socket",
        "subprocess",
        "random",
        "time",
        "multiprocessing",
        "concurrent",
    }
    standard = sys.stdlib_module_names - effects
    own = ("superlearner.core", "superlearner.errors", *PURE_UTILITIES)
    forbidden = [
        f"{dotted(path)}:{line} imports {name}"
        for path in modules_in("core")
        for name, line in imported(path)
        if name.split(".")[0] not in standard and not name.startswith(own)
    ]
    assert not forbidden, f"core must be free of side effects: {forbidden}"


def loaded_by(statement: str) -> set[str]:
    """Return the top-level packages that a fresh interpreter has loaded after `statement`."""
    code = f"{statement}\nimport sys\nprint(*{{name.split('.')[0] for name in sys.modules}})"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True, cwd=ROOT)
    return set(done.stdout.split())


HEAVY = {
    "distributed",
    "dask",
    "bokeh",
    "ipywidgets",
    "anywidget",
    "IPython",
    "jupyterlab",
    "jupyter_server",
    "numpy",
}


@pytest.mark.slow_after(2)
@pytest.mark.parametrize(
    "statement",
    [
        "import superlearner",
        "import superlearner.errors",
        "import superlearner.core.spec",
        "import superlearner.cli",
        "import superlearner.testing",
        "import superlearner as sl; sl.Cluster; sl.connect; sl.lesson",
    ],
)
def test_importing_the_package_loads_nothing_heavy(statement: str):
    assert not loaded_by(statement) & HEAVY


def test_importing_otp_needs_neither_dask_nor_jupyter():
    assert not loaded_by("import superlearner.otp") & HEAVY


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "module",
    [
        "superlearner.core.snapshot.cluster",
        "superlearner.otp",
        "superlearner.teaching",
        "superlearner.views.widgets",
        "superlearner.cluster.client.manager",
        "superlearner.cluster.control.driver",
        "superlearner.cluster.node.agent",
    ],
)
def test_browser_modules_import_without_unavailable_dependencies(module: str):
    assert "superlearner" in loaded_by(f"{without(*MISSING, 'yaml')}\nimport {module}")


def test_test_module_names_are_unique():
    """pytest imports test modules by file name, so two with the same name cannot be collected together."""
    modules = (path for path in (ROOT / "tests").rglob("*.py") if path.parent.parents[1].name != "solutions")
    modules = (path for path in modules if not path.is_relative_to(ROOT / "tests" / "support"))
    names = [
        path.name for path in modules if path.name not in ("__init__.py", "conftest.py", "sitecustomize.py")
    ]
    assert len(names) == len(set(names)), sorted(name for name in set(names) if names.count(name) > 1)


def test_no_test_module_imports_another():
    """What they share belongs in `tests.support`."""
    sibling = re.compile(r"^(from|import) test_", re.MULTILINE)
    modules = (ROOT / "tests").rglob("test_*.py")
    assert not [path for path in modules if sibling.search(path.read_text("utf-8"))]
