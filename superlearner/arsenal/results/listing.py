"""Common parts of all lists: limit, cursor, and the nodes that did not respond."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Annotated, Any

from superlearner.arsenal.operation import Field, Params, Result
from superlearner.core.info import NodeSurvey
from superlearner.errors import UnknownNode

#: Maximum number of items in one response.
MAX_ITEMS = 1000
#: Timeout of nodes and sandboxes in seconds, so that a list is complete within 5 s.
NODE_TIMEOUT = 3.0

Total = Annotated[int, Field(description="Total number on all pages.")]
Next = Annotated[str | None, Field(description="The cursor of the next page; null on the last one.")]


class Page(Params):
    """Pagination parameters."""

    limit: int = Field(100, ge=1, le=MAX_ITEMS, description="Maximum number of items.")
    cursor: str | None = Field(None, max_length=200, description="`next` of the previous response.")


class NodeFailure(Result):
    """A node that did not respond, or that returned an error."""

    node: str
    code: str = Field(description="A stable name for programs.")
    message: str = Field(description="Why.")


def node_failures(failed: Mapping[str, str]) -> list[NodeFailure]:
    """Return the rows of the nodes that did not respond, with their reasons."""
    return [NodeFailure(node=name, code="node_not_available", message=why) for name, why in failed.items()]


def node_summary(survey: Mapping[str, NodeSurvey], only: str | None = None) -> dict[str, Any]:
    """Return the fields of a list that say which nodes have responded; raise `UnknownNode` if `only` is none of them.

    >>> summary = node_summary({"alpha": NodeSurvey(), "beta": NodeSurvey(failure="it is down")})
    >>> summary["nodes_queried"], summary["nodes_successful"], summary["nodes_failed"]
    (['alpha', 'beta'], ['alpha'], ['beta'])
    """
    if only is not None:
        if only not in survey:
            raise UnknownNode(only, tuple(survey))
        survey = {only: survey[only]}
    failed = {name: node.failure for name, node in survey.items() if node.failure is not None}
    return {
        "nodes_queried": list(survey),
        "nodes_successful": [name for name in survey if name not in failed],
        "nodes_failed": list(failed),
        "failures": node_failures(failed),
    }


def page[T](items: Iterable[T], params: Page, key: Callable[[T], str]) -> tuple[list[T], str | None, int]:
    """Return one page of the items sorted by `key`, the cursor of the next page, and the total number.

    The cursor is the key of the last item shown, so items added or removed meanwhile do not shift the next page.

    >>> page("abc", Page(limit=2), key=str), page("abc", Page(limit=2, cursor="b"), key=str)
    ((['a', 'b'], 'b', 3), (['c'], None, 3))
    """
    known: Sequence[T] = sorted(items, key=key)
    rest = [item for item in known if params.cursor is None or key(item) > params.cursor]
    shown = rest[: params.limit]
    return shown, key(shown[-1]) if len(rest) > len(shown) else None, len(known)
