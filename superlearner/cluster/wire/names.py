"""Names and labels of the nodes of a local cluster."""

from collections.abc import Mapping, Sequence

from superlearner._util.node_names import GREEK
from superlearner.core.link_faults import RESERVED
from superlearner.core.spec import validate_id, validate_labels
from superlearner.errors import InvalidSpec

#: A number of nodes, their names, or their names with labels.
NodesWanted = int | Sequence[str] | Mapping[str, Mapping[str, str]]


def node_labels(nodes: NodesWanted) -> dict[str, dict[str, str]]:
    """Return the labels of those nodes that have any.

    >>> node_labels({"left": {"zone": "a"}, "right": {}}), node_labels(2)
    ({'left': {'zone': 'a'}}, {})
    """
    if not isinstance(nodes, Mapping):
        return {}
    labels = {name: validate_labels(given, f"labels of node {name!r}") for name, given in nodes.items()}
    return {name: given for name, given in labels.items() if given}


def node_names(nodes: NodesWanted) -> list[str]:
    """Return the node names for a number, a list of names, or a mapping of names to labels.

    >>> node_names(2), node_names(["left", "right"]), node_names({"left": {"zone": "a"}})
    (['alpha', 'beta'], ['left', 'right'], ['left'])
    """
    if isinstance(nodes, Mapping):
        nodes = list(nodes)
    if isinstance(nodes, int) and not isinstance(nodes, bool):
        if not 1 <= nodes <= len(GREEK):
            raise InvalidSpec(f"nodes={nodes} must be between 1 and {len(GREEK)}, or a list of names.")
        return list(GREEK[:nodes])
    if isinstance(nodes, str) or not isinstance(nodes, Sequence) or not nodes:
        raise InvalidSpec(f'nodes={nodes!r} must be a number or a list of names, such as ["alpha", "beta"].')
    names = [node_id(name) for name in nodes]
    if len(set(names)) < len(names):
        raise InvalidSpec(f"nodes={list(nodes)!r} contains a duplicate name.")
    return names


def node_id(name: str) -> str:
    """Return `name` if it is valid for a node: ``scheduler`` and ``client`` are reserved for the other endpoints."""
    if validate_id(name, "node name") in RESERVED:
        raise InvalidSpec(
            f"{name!r} cannot be a node name: it is reserved for another part of the cluster. Choose another name."
        )
    return name
