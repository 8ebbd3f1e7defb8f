"""Every kind of fault: its name, its arguments, its sentence, and the clusters that support it.

``cluster.chaos``, the REST API and the nemesis use these names. Lessons and `superlearner.testing.explore` translate
their own names into them.
"""

from collections.abc import Mapping
from inspect import Parameter, Signature
from math import inf
from typing import Any

from superlearner._util.durations import Seconds, as_seconds, convert_fields
from superlearner._util.immutable import immutable
from superlearner.core.link_faults import LINK_FAULTS
from superlearner.errors import InvalidSpec

REAL = ("real",)
VIRTUAL = ("virtual",)
MODEL = ("model",)
BOTH = REAL + VIRTUAL
SIMULATED = VIRTUAL + MODEL
ALL = REAL + VIRTUAL + MODEL


@immutable
class FaultKind:
    """The definition of a fault."""

    #: The kinds of cluster that support it.
    clusters: tuple[str, ...]
    #: Its relative frequency in the schedules of the nemesis; 0: never.
    weight: int
    #: The names of its arguments; those that end in ``?`` are optional.
    arguments: str
    #: What it does: a format string, in which ``{who}`` is the process, sandbox or node.
    sentence: str

    @property
    def signature(self) -> Signature:
        """Its arguments with their defaults."""
        defaults = {
            name.rstrip("?"): DEFAULTS[name[:-1]] if name.endswith("?") else Parameter.empty
            for name in self.arguments.split()
        }
        return Signature(
            [Parameter(n, Parameter.POSITIONAL_OR_KEYWORD, default=d) for n, d in defaults.items()]
        )


#: The order and the weights decide which schedule a seed of the nemesis gives.
FAULTS = {
    # Methods of `cluster.chaos`
    "kill_process": FaultKind(BOTH, 3, "target reason?", "{who} crashes"),
    "kill_sandbox": FaultKind(ALL, 4, "id", "the OS process of {who} is killed"),
    "kill_node": FaultKind(ALL, 3, "node", "{who} is killed"),
    "kill_scheduler": FaultKind(REAL, 1, "", "the scheduler is killed"),
    "pause_node": FaultKind(ALL, 3, "node seconds? sandboxes?", "{who} is frozen{duration}"),
    "pause_sandbox": FaultKind(BOTH, 2, "id seconds?", "{who} is frozen{duration}"),
    "hold": FaultKind(
        BOTH, 0, "id seconds", "{who} is held{duration}: its migrations and failovers wait at each step"
    ),
    "partition": FaultKind(BOTH, 3, "groups", "the cluster is partitioned into {groups}"),
    "cut": FaultKind(ALL, 3, "a b one_way?", "the link {ends} is cut"),
    "delay": FaultKind(
        BOTH, 2, "a b seconds jitter? one_way? seed?", "messages {ends} are delayed by {seconds:g} s"
    ),
    "slow": FaultKind(BOTH, 0, "a b bytes_per_second one_way?", "the link {ends} is limited to {rate}/s"),
    "drop": FaultKind(
        BOTH,
        1,
        "a b probability one_way? seed?",
        "{probability:.0%} of messages {ends} are dropped, breaking the connection",
    ),
    "flap": FaultKind(
        BOTH,
        1,
        "a b cut_for? open_for? one_way?",
        "the link {ends} is flapping: down for {cut_for:g} s, then up for {open_for:g} s",
    ),
    "block_node": FaultKind(SIMULATED, 2, "node seconds", "{who} is blocked{duration}"),
    "block_scheduler": FaultKind(SIMULATED, 1, "seconds", "the scheduler is blocked{duration}"),
    "lose_messages": FaultKind(
        VIRTUAL, 0, "source target probability? seed?", "messages to {target} are lost"
    ),
    "duplicate_messages": FaultKind(
        VIRTUAL, 0, "source target probability? seed?", "{target} gets duplicates"
    ),
    "heal": FaultKind(BOTH, 0, "", "all faults are reverted"),
    # Methods of the cluster: not faults, but they should coincide with some
    "migrate_sandbox": FaultKind(BOTH, 2, "id node?", "{who} starts migrating to another node"),
    "restart_sandbox": FaultKind(BOTH, 1, "id", "{who} is restarted"),
    # Only in the nemesis
    "step_clock": FaultKind(REAL, 2, "seconds", "the wall clock is stepped by {seconds:g} s"),
    "crash_process": FaultKind(ALL, 3, "sandbox", "a handler of {who} raises an exception"),
    "poison_checkpoints": FaultKind(
        ALL, 3, "sandbox then seconds", "new checkpoints of {who} are unloadable"
    ),
    "kill_all_nodes": FaultKind(REAL + MODEL, 1, "", "all nodes are killed"),
    "pause_client": FaultKind(BOTH, 1, "seconds", "a client is paused{duration}"),
    "fill_disk": FaultKind(REAL, 2, "", "the disk is full"),
    # Only in `explore`, which strikes at an exact step
    "lose_reply": FaultKind(VIRTUAL, 0, "node", "the reply from {who} is lost with its connection"),
    "slow_replication": FaultKind(VIRTUAL, 0, "node", "replication from {who} slows down"),
    "lose_message": FaultKind(VIRTUAL, 0, "id", "the message to {who} is lost"),
    "duplicate_message": FaultKind(VIRTUAL, 0, "id", "the message to {who} is delivered twice"),
}
#: The faults that have no duration of their own, and last until they are reverted.
LASTING = (*LINK_FAULTS, "lose_messages", "duplicate_messages", "fill_disk")
#: The defaults of optional arguments.
DEFAULTS: dict[str, Any] = {"reason": "kill", "node": "auto", "seconds": None, "sandboxes": False, "seed": 0}
DEFAULTS |= {"one_way": False, "jitter": 0.0, "probability": 1.0, "cut_for": 1.0, "open_for": 1.0}
#: The numeric arguments: their minimum and maximum, and what they must be.
RANGES = {
    "seconds": (0, inf, "a duration in seconds, 0 or more"),
    "jitter": (0, inf, "the longest extra delay in seconds, 0 or more"),
    "bytes_per_second": (1, inf, "1 or more; cut() stops everything"),
    "probability": (0, 1, "a number from 0 to 1"),
    "cut_for": (0.001, inf, "a positive number of seconds"),
    "open_for": (0.001, inf, "a positive number of seconds"),
}
#: The arguments that are durations.
DURATIONS = ("seconds", "jitter", "cut_for", "open_for")
_TYPES = {
    "seed": (int, "an integer"),
    "sandboxes": (bool, "True or False"),
    "source": (str, 'a sandbox id or "*"'),
    "target": (str, 'a sandbox id or "*"'),
}


def sentence(fault: str, who: str) -> str:
    """Say what a fault does to a process, a sandbox or a node.

    >>> sentence("kill_sandbox", "the hall")
    'the OS process of the hall is killed'
    """
    return FAULTS[fault].sentence.format(who=who, duration="")


def unavailable(fault: Any, cluster: str) -> str:
    """Say why a name is not among the faults that a schedule may use on a ``"real"`` or ``"virtual"`` cluster.

    >>> unavailable("block_node", "real"), unavailable("melt", "real")
    ("The fault 'block_node' needs a simulated cluster", "There is no fault 'melt'")
    """
    if isinstance(fault, str) and fault in FAULTS and cluster not in FAULTS[fault].clusters:
        return f"The fault {fault!r} needs a {'simulated' if cluster == 'real' else 'real'} cluster"
    return f"There is no fault {fault!r}"


def bind(fault: str, arguments: Any) -> dict[str, Any]:
    """Return a fault's arguments by name; they may be given as a sequence, a mapping, or one string.

    >>> bind("cut", ["alpha", "beta"]), bind("kill_node", "alpha")
    ({'a': 'alpha', 'b': 'beta'}, {'node': 'alpha'})
    """
    signature = FAULTS[fault].signature
    if isinstance(arguments, str):
        arguments = [arguments]
    try:
        if isinstance(arguments, Mapping):
            return signature.bind(**arguments).arguments
        return signature.bind(*arguments).arguments
    except TypeError as error:
        raise InvalidSpec(f"{fault} in the schedule: {error}; no fault was injected.") from None


def with_seconds(arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return a fault's arguments with each valid duration in seconds.

    >>> with_seconds({"node": "5", "seconds": "500ms"})
    {'node': '5', 'seconds': 0.5}
    """
    return {name: as_seconds(value) if name in DURATIONS else value for name, value in arguments.items()}


def check_arguments(fault: str, arguments: Mapping[str, Any]) -> None:
    """Raise `InvalidSpec` if a number or an option of a fault is not valid."""
    endless = fault in FAULTS and "seconds?" in FAULTS[fault].arguments
    for name, value in arguments.items():
        if name in RANGES and not (endless and value is None):
            low, high, wanted = RANGES[name]
            is_number = isinstance(value, int | float) and not isinstance(value, bool)
            valid = is_number and low <= value <= high and value != inf
        else:
            expected, wanted = _TYPES.get(name, (object, ""))
            valid = isinstance(value, expected)
        if not valid:
            raise InvalidSpec(f"{name}={value!r} must be {wanted}; no fault was injected.")


@immutable
class Step:
    """One fault or request of a schedule.

    >>> print(Step(1.5, "cut", ("alpha", "beta", 3.0)))
      1.500 cut('alpha', 'beta', 3.0)
    """

    #: Seconds since the start.
    at: Seconds
    verb: str
    args: Any = ()

    def __post_init__(self) -> None:
        convert_fields(self, "at")

    def __str__(self) -> str:
        return f"{self.at:7.3f} {self.verb}({', '.join(map(repr, self.args))})"
