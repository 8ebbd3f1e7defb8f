"""Outside `superlearner.cluster.dask_compat`, only the documented parts of Dask are used."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import distributed
import pytest
from distributed.comm import tcp

from superlearner.cluster.dask_compat.features import FEATURES

PACKAGE = Path(__file__).parents[2] / "superlearner"
COMPAT = "cluster/dask_compat/"
INTERNALS = {name for features in FEATURES.values() for feature in features for name in feature.names}

#: What may be imported, besides ``dask.config`` and the top-level names of ``distributed``.
PUBLIC_IMPORTS = {
    "dask.sizeof:sizeof",
    "dask.utils:parse_timedelta",
    "distributed.actor:BaseActorFuture",
    "distributed.deploy.cluster:Cluster",
    "distributed.protocol:to_serialize",
    *(f"distributed.comm:{name}" for name in ("Comm", "CommClosedError", "connect")),
    *(f"distributed.diagnostics.plugin:{kind}Plugin" for kind in ("Nanny", "Scheduler", "Worker")),
}
#: Variables that hold one of Dask's servers, and the documented attributes of these.
SERVER = re.compile(r"_?(dask_)?(scheduler|worker|nanny)")
PUBLIC_ATTRIBUTES = {
    *("address", "name", "status", "security", "plugins", "close", "finished", "log_event"),
    *("workers", "add_plugin", "remove_worker", "retire_workers"),
    *("scheduler", "nanny", "local_directory", "pid"),
    *("plane", "killed_early", "reach_scheduler_at", "address_of"),  # of superlearner's subclasses
}
#: Private names of the classes that superlearner derives from.
PRIVATE = {
    name
    for base in (distributed.Client, distributed.Nanny, distributed.Scheduler, distributed.Security, tcp.TLS)
    for name in dir(base)
    if re.fullmatch(r"_[^_]\w*", name)
} | {name for path in INTERNALS if (name := re.split(r"[:.#]", path)[-1]).startswith("_")}

#: The virtual cluster's stand-in for a worker is not Dask's.
IMITATION = "testing/virtual/"


def dask_imports(tree: ast.AST) -> Iterator[tuple[str, str, int]]:
    """Yield each import from Dask or its compatibility package: what it is, its local name, and the line."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            for alias in node.names:
                path = f"{node.module}:{alias.name}" if isinstance(node, ast.ImportFrom) else alias.name
                if re.match(r"(dask|distributed|superlearner\.cluster\.dask_compat)\b", path):
                    yield path, alias.asname or alias.name, node.lineno


def is_public(path: str) -> bool:
    module, _, name = path.partition(":")
    if module == "distributed" and name:
        return not name.startswith("_") and not isinstance(getattr(distributed, name), type(ast))
    return path in PUBLIC_IMPORTS or module in {"dask", "dask.config"} or module.startswith("superlearner")


def internals_used(source: str) -> Iterator[tuple[str, int]]:
    """Yield each of Dask's internals in `source`, with its line."""
    tree = ast.parse(source)
    imports = list(dask_imports(tree))
    yield from ((path, line) for path, _, line in imports if not is_public(path))
    from_dask = {name for _, name, _ in imports}
    for node in ast.walk(tree):
        if isinstance(node, ast.Attribute):
            owner = getattr(node.value, "attr", getattr(node.value, "id", ""))
            on_server = SERVER.fullmatch(owner) and node.attr not in PUBLIC_ATTRIBUTES
            if on_server or (owner in {*from_dask, "client", "comm"} and node.attr in PRIVATE):
                yield node.attr, node.lineno
        elif isinstance(node, ast.ClassDef) and from_dask & {
            ast.unparse(b).split(".")[0] for b in node.bases
        }:
            for inner in ast.walk(node):
                name = getattr(inner, "attr", getattr(inner, "name", None))
                if name in PRIVATE:
                    yield name, inner.lineno


def sources() -> Iterator[tuple[str, str]]:
    for path in sorted(PACKAGE.rglob("*.py")):
        name, source = path.relative_to(PACKAGE).as_posix(), path.read_text(encoding="utf-8")
        if name.startswith("cluster/") or re.search(r"(from|import) (dask|distributed)\b", source):
            yield name, source


@pytest.mark.slow
def test_no_internal_of_dask_is_used_outside_the_compatibility_package():
    found = [
        f"{name}:{line}: {used}"
        for name, source in sources()
        if not name.startswith((COMPAT, IMITATION))
        for used, line in internals_used(source)
    ]
    assert not found, f"Wrap these in {COMPAT}, and list them in its features.py: {found}"


def test_each_dask_internal_is_checked_at_start():
    checked = INTERNALS | {part for name in INTERNALS for part in re.split(r"[:.#]", name)}
    # Also the modules and classes whose members are listed.
    checked |= {name.partition(":")[0].replace(".", ":") for name in INTERNALS}
    checked |= {re.split(r"(?<=\w)[.#](?=[^:]*$)", name)[0] for name in INTERNALS}
    found = [
        f"{name}:{line}: {used}"
        for name, source in sources()
        if name.startswith(COMPAT)
        for used, line in internals_used(source)
        if used not in checked
    ]
    assert not found, f"List these in {COMPAT}features.py: {found}"


@pytest.mark.parametrize(
    ("source", "used"),
    [
        ("from distributed.utils import LoopRunner", "distributed.utils:LoopRunner"),
        ("from distributed import utils", "distributed:utils"),
        ("import distributed.core", "distributed.core"),
        ("self.scheduler.transition_log", "transition_log"),
        ("client._close()", "_close"),
        ("from distributed import Nanny\nclass Mine(Nanny):\n    def _unregister(self): ...", "_unregister"),
    ],
)
def test_each_way_to_reach_an_internal_is_detected(source, used):
    assert [name for name, _ in internals_used(source)] == [used]
