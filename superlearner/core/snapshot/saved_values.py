"""The values in a sandbox's checkpoints, for the stage.

A host takes them with each checkpoint, but only while its sandbox is traced or a view watches it. They are pushed to
connected clients, and never enter the event log or the journal.
"""

from collections.abc import Iterable, Mapping
from dataclasses import field, replace

from superlearner._util.immutable import immutable

#: Seconds for which a host takes values after a view has asked for them.
WATCH_SECONDS = 10.0
#: Each process's summary and its public counterpart. Checkpoints of earlier releases have only the first, as a string.
HostValues = Mapping[str, list[str] | str]
#: In place of the values, if a state could not be saved or restored.
INCOMPLETE: HostValues = {"": ["(incomplete)", "(incomplete)"]}


@immutable
class Saved:
    """One checkpoint, with a summary of each state in it."""

    epoch: int
    seq: int
    #: When it was taken: Unix time in seconds.
    at: float
    #: By process name, as in `superlearner.core.info.ProcessInfo.value`.
    values: Mapping[str, str]
    #: When the control plane learned of it, by its own clock. A node that has joined since may have lost it.
    reported_at: float = 0.0
    #: As in `superlearner.core.info.ProcessInfo.public_value`.
    public_values: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, epoch: int, seq: int, at: float, values: HostValues) -> Saved:
        """Describe a checkpoint, given the values that its host took."""
        pairs = {name: [texts, ""] if isinstance(texts, str) else texts for name, texts in values.items()}
        full = {name: text for name, (text, _) in pairs.items()}
        return cls(epoch, seq, at, full, public_values={name: text for name, (_, text) in pairs.items()})


@immutable
class SavedValues:
    """What is known of the contents of one sandbox's checkpoints.

    >>> old, new = Saved(1, 1, 0.0, {"hall": "16"}), Saved(1, 2, 2.0, {"hall": "22"})
    >>> known = SavedValues().stored(new, ["alpha"]).stored(old, ["alpha", "beta"])
    >>> {node: saved.values["hall"] for node, saved in known.replicas.items()}
    {'alpha': '22', 'beta': '16'}
    """

    #: The newest checkpoint with values that each node has confirmed.
    replicas: Mapping[str, Saved] = field(default_factory=dict)
    #: The last checkpoint with values that a host has started from.
    restored: Saved | None = None

    def stored(self, saved: Saved, nodes: Iterable[str]) -> SavedValues:
        """Return what is known once `nodes` have confirmed a checkpoint."""
        replicas = dict(self.replicas)
        for node in nodes:
            replicas[node] = max(saved, replicas.get(node, saved), key=lambda one: (one.epoch, one.seq))
        return replace(self, replicas=replicas)
