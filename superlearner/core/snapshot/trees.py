"""The process tree of a sandbox as rows: one for each process, found by its path from the root."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace

from superlearner._util.immutable import immutable
from superlearner.core.info import ProcessInfo

Path = tuple[str, ...]
#: The processes of one sandbox by path, siblings in their order; ``children`` are empty.
Tree = Mapping[Path, ProcessInfo]


@immutable
class TreeRows:
    """What has changed in one process tree."""

    #: The new rows. New siblings come after the existing ones.
    processes: tuple[ProcessInfo, ...] = ()
    #: The paths of removed processes.
    gone: tuple[Path, ...] = ()
    #: Whether these rows replace the whole tree.
    complete: bool = False


def rows_of(root: ProcessInfo) -> Tree:
    """Return a tree as rows, parents first.

    >>> counter = ProcessInfo("counter", "<a.b.2>", None, "worker", "waiting", path=("counter",))
    >>> list(rows_of(ProcessInfo("root", "<a.b.1>", None, "supervisor", "running", children=(counter,), path=())))
    [(), ('counter',)]
    """
    return {process.path or (): replace(process, children=()) for process in root.walk()}


def nested(tree: Tree) -> ProcessInfo | None:
    """Return the root with its descendants; None for an empty tree."""
    below: defaultdict[Path, list[ProcessInfo]] = defaultdict(list)
    for path, row in sorted(tree.items(), key=lambda item: -len(item[0])):  # deepest first, siblings in order
        children = tuple(below.pop(path, ()))
        below[path[:-1] if path else ("",)].append(replace(row, children=children))
    roots = below.get(("",))
    return roots[0] if roots else None


def changes(before: Tree, now: Tree) -> TreeRows | None:
    """Return the changes that turn one tree into another; None if they are equal."""
    new = {path: row for path, row in now.items() if before.get(path) != row}
    gone = tuple(path for path in before if path not in now)
    if not new and not gone:
        return None
    rows = TreeRows(tuple(new.values()), gone)
    return (
        rows
        if _siblings(after(before, rows)) == _siblings(now)
        else TreeRows(tuple(now.values()), complete=True)
    )


def after(tree: Tree, rows: TreeRows) -> Tree:
    """Return the tree with these changes."""
    changed = {} if rows.complete else dict(tree)
    for path in rows.gone:
        changed.pop(path, None)
    for row in rows.processes:
        changed[row.path or ()] = row
    return changed


def _siblings(tree: Tree) -> dict[Path, list[Path]]:
    """Return the order of the children of each process."""
    order: defaultdict[Path, list[Path]] = defaultdict(list)
    for path in tree:
        order[path[:-1]].append(path)
    return order
