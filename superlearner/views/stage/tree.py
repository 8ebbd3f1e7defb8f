"""One supervision tree as a view. The stage lays it out and draws it; see `superlearner.views.stage.still`.

>>> from superlearner.core.info import ProcessInfo
>>> counter = ProcessInfo("counter", "<alpha.shop.2>", "counter", "worker", "waiting", restarts=1)
>>> root = ProcessInfo("root", "<alpha.shop.1>", None, "supervisor", "waiting", children=(counter,),
...                    strategy="one_for_one", max_restarts=3, max_seconds=5.0)
>>> print(tree(root, real=True, title="shop").text())
shop (real)
● root  supervisor one_for_one, 3 restarts in 5 s  waiting  <alpha.shop.1>
└─ ● counter  worker  waiting  <alpha.shop.2>  1 restart
"""

from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.info import ProcessInfo
from superlearner.views.stage.layout import ListedProcess, stage_status
from superlearner.views.stage.still import position, sandbox_size, still_sandbox
from superlearner.views.text.numbers import count, number
from superlearner.views.text.status_marks import Tone, mark, origin


@immutable
class TreeNode:
    """One process in a `TreeView`."""

    #: The path of child ids from the root: the same before and after a restart, unlike the pid.
    key: str
    parent: str | None
    label: str
    pid: str | None
    type: str
    #: Its type and, for a supervisor, its strategy and restart budget.
    kind: str
    status: str
    symbol: str
    word: str
    tone: Tone
    restarts: int
    mailbox: int
    #: One sentence for screen readers and the tooltip.
    description: str
    depth: int
    #: The top left corner of its box in `tree_svg`, in pixels.
    x: float
    y: float


@immutable
class TreeView:
    """A supervision tree, ready to draw. Parents precede their children in `nodes`."""

    title: str
    #: False if the tree comes from the simulator; every rendering is labelled accordingly.
    real: bool
    nodes: tuple[TreeNode, ...]
    width: float
    height: float
    #: A caveat about the view, for example that it is out of date; empty if there is none.
    note: str = ""

    def text(self) -> str:
        """Return the tree as indented text with box-drawing characters."""
        lines = [f"{self.title} ({origin(self.real)})"]
        if self.note:
            lines.append(self.note)
        if not self.nodes:
            lines.append("no processes")
        last = _last_children(self.nodes)
        open_at: list[bool] = []
        for node in self.nodes:
            del open_at[max(0, node.depth - 1) :]
            lines.append(_indent(open_at, node, is_last=node.key in last) + _line(node))
            if node.depth:
                open_at.append(node.key not in last)
        return "\n".join(lines)

    def as_dict(self) -> dict[str, Any]:
        """Return the view as plain data, for a widget's trait."""
        return asdict(self) | {"nodes": [asdict(node) for node in self.nodes], "text": self.text()}

    def find(self, key: str) -> TreeNode | None:
        """Return the node with this key, or None if it is not in the tree."""
        return next((node for node in self.nodes if node.key == key), None)


def tree(root: ProcessInfo | None, *, real: bool, title: str = "", note: str = "") -> TreeView:
    """Return a view of a supervision tree: one row per process, with children indented under their parent.

    Parameters
    ----------
    root
        The result of ``sb.tree()`` or ``rt.tree()``; None gives an empty view.
    real
        Whether the processes are real or simulated. Required, because every view is labelled with it.
    title
        The heading, such as a sandbox's id.
    note
        A caveat to show with the view.
    """
    processes = () if root is None else _walk(root, None, 0)
    nodes = tuple(_node(*process, row) for row, process in enumerate(processes))
    return TreeView(title, real, nodes, *sandbox_size([node.depth for node in nodes], note), note)


def tree_svg(view: TreeView) -> str:
    """Return the tree as a complete SVG document, drawn like a sandbox on the dashboard.

    >>> tree_svg(tree(None, real=True, title="shop")).startswith("<svg ")
    True
    """
    rows = [(node.depth, _listed(node)) for node in view.nodes]
    return still_sandbox(view.title, rows, real=view.real, note=view.note, description=view.text())


def _listed(node: TreeNode) -> ListedProcess:
    return {
        "name": node.label,
        "status": stage_status(node.status),
        "type": node.type,
        "value": node.pid or "",
        "restarts": node.restarts,
        "note": "",
        "description": node.description,
    }


def _walk(
    info: ProcessInfo, parent: str | None, depth: int, twin: int = 0
) -> Iterator[tuple[ProcessInfo, str, str | None, int]]:
    """Yield each process with its key; children of a dynamic supervisor may share an id and are numbered."""
    key = (f"{parent}/" if parent else "") + str(info.id) + (f"#{twin}" if twin else "")
    yield info, key, parent, depth
    seen: dict[str, int] = {}
    for child in info.children:
        seen[str(child.id)] = seen.get(str(child.id), -1) + 1
        yield from _walk(child, key, depth + 1, seen[str(child.id)])


def _node(info: ProcessInfo, key: str, parent: str | None, depth: int, row: int) -> TreeNode:
    status = mark(info.status)
    (x, y) = position(depth, row)
    return TreeNode(
        key=key,
        parent=parent,
        label=info.name or str(info.id),
        pid=info.pid,
        type=info.type,
        kind=_kind(info),
        status=info.status,
        symbol=status.symbol,
        word=status.word,
        tone=status.tone,
        restarts=info.restarts,
        mailbox=info.mailbox,
        description=_description(info),
        depth=depth,
        x=x,
        y=y,
    )


def _kind(info: ProcessInfo) -> str:
    """Return a process's type and, for a supervisor, its strategy and restart budget."""
    if info.strategy is None:
        return info.type
    budget = ""
    if info.max_restarts is not None and info.max_seconds is not None:
        budget = f", {count(info.max_restarts, 'restart')} in {info.max_seconds:g} s"
    return f"{info.type} {info.strategy}{budget}"


def _description(info: ProcessInfo) -> str:
    parts = [_kind(info), mark(info.status).word, info.pid or "no pid"]
    if info.behaviour:
        parts.append(f"runs {info.behaviour}")
    if info.current:
        parts.append(f"currently in {info.current}")
    if info.restarts:
        parts.append(count(info.restarts, "restart"))
    if info.mailbox:
        parts.append(f"{count(info.mailbox, 'message')} waiting")
    if info.handled:
        parts.append(f"{number(info.handled)} handled")
    return f"{info.name or info.id}: {', '.join(parts)}"


def _last_children(nodes: tuple[TreeNode, ...]) -> set[str]:
    last: dict[str | None, str] = {node.parent: node.key for node in nodes}
    return set(last.values())


def _indent(open_at: list[bool], node: TreeNode, *, is_last: bool) -> str:
    if not node.depth:
        return ""
    stems = "".join("│  " if is_open else "   " for is_open in open_at)
    return stems + ("└─ " if is_last else "├─ ")


def _line(node: TreeNode) -> str:
    parts = [f"{node.symbol} {node.label}", node.kind, node.word, node.pid or "no pid"]
    if node.restarts:
        parts.append(count(node.restarts, "restart"))
    if node.mailbox:
        parts.append(f"{count(node.mailbox, 'message')} waiting")
    return "  ".join(parts)
