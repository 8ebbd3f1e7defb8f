"""Sandbox and group specs, validated once at construction."""

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, field, fields, replace
from typing import Any, Literal, get_args

from superlearner._util.durations import Seconds, convert_fields
from superlearner._util.immutable import immutable
from superlearner.core.childspec import Strategy, SupervisorSpec, choice, refusing_unknown, validate_count
from superlearner.core.supervision.restart import Restart
from superlearner.errors import InvalidSpec

_ID = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_-]{0,62}")
_UNITS = {"": 1, "B": 1, "KB": 10**3, "MB": 10**6, "GB": 10**9, "KIB": 2**10, "MIB": 2**20, "GIB": 2**30}

PlacementStrategy = Literal["least_loaded", "uniform"]
OnUnresponsive = Literal["report", "restart"]
Durability = Literal["interval", "reply"]
#: Shorter pauses are normal: garbage collection or a busy machine can cause them.
SHORTEST_SILENCE = 0.5
#: The default limit is high because PyTorch, for example, holds a file descriptor for each shared tensor.
OPEN_FILES = 16_384
#: The label with which a dual manager tells the sandbox that it has promoted from a namesake.
PROMOTION = "superlearner-promotion"


def validate_id(id: Any, what: str = "id") -> str:
    """Return `id` if it is a valid name for a sandbox or a node, else raise `InvalidSpec`.

    Letters, digits, ``_`` and ``-``, at most 63 of them, not starting with ``-``: a ``/`` would be parsed as
    ``sandbox/process`` and a ``.`` as part of a pid.

    >>> validate_id("shop")
    'shop'
    >>> validate_id("shop/counter", "sandbox id")
    Traceback (most recent call last):
        ...
    superlearner.errors.InvalidSpec: The sandbox id 'shop/counter' is not valid: use ...
    >>> validate_id(0, "node")
    Traceback (most recent call last):
        ...
    superlearner.errors.InvalidSpec: The node 0 is not valid: use 1 to 63 letters, digits, '_' or '-', such as '0'.
    """
    if not isinstance(id, str) or not _ID.fullmatch(id):
        raise InvalidSpec(
            f"The {what} {id!r} is not valid: use 1 to 63 letters, digits, '_' or '-', "
            f"such as {example_name(id, what)!r}."
        )
    return id


def example_name(wrong: Any, what: str) -> str:
    """Return a valid name to suggest instead of `wrong`; a number becomes a string.

    >>> example_name(0, "node"), example_name(None, "node"), example_name("a/b", "sandbox")
    ('0', 'alpha', 'shop-1')
    """
    if isinstance(wrong, int):
        return str(wrong)
    return "alpha" if what.startswith("node") else "shop-1"


def parse_bytes(text: int | str, option: str = "memory") -> int:
    """Convert ``"64 MiB"`` or a number to a number of bytes.

    >>> parse_bytes("64 MiB"), parse_bytes("1.5GB"), parse_bytes(4096)
    (67108864, 1500000000, 4096)
    """
    if isinstance(text, int) and not isinstance(text, bool) and text > 0:
        return text
    match = re.fullmatch(r"\s*(\d+(?:\.\d+)?)\s*([A-Za-z]*)\s*", text) if isinstance(text, str) else None
    unit = _UNITS.get(match.group(2).upper()) if match else None
    if match is None or unit is None or float(match.group(1)) <= 0:
        raise InvalidSpec(
            f'{option}={text!r} is not an amount of {option}: use a number of bytes or e.g. "64 MiB".'
        )
    return int(float(match.group(1)) * unit)


def _is_positive(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool) and 0 < value < math.inf


def _convert_optional(spec: object, option: str, *, none_means: str) -> None:
    value = getattr(spec, option)
    if value is None:
        return
    convert_fields(spec, option)
    if not _is_positive(getattr(spec, option)):
        raise InvalidSpec(
            f"{option}={value!r} must be a positive number of seconds, or None for {none_means}."
        )


def _require_type(value: Any, option: str, wanted: type, example: str) -> None:
    """Reject a `value` of the wrong type; for a dict, the error shows the equivalent constructor call."""
    if isinstance(value, wanted):
        return
    if isinstance(value, dict):
        example = ", ".join(f"{name}={item!r}" for name, item in value.items()) or example
    raise InvalidSpec(
        f"{option}={value!r} must be a {wanted.__name__}: write {option}={wanted.__name__}({example})."
    )


@refusing_unknown
@immutable
class Resources:
    """The resource limits of one sandbox. All but `cpu` are enforced; the exit reason names the one hit.

    Parameters
    ----------
    memory
        Bytes, or a string such as ``"64 MiB"``. None: no limit of its own.
    cpu
        The fraction of one core that placement reserves for it.
    cpu_time
        Total CPU time, in seconds. None: no limit.
    wall_clock
        Maximum lifetime, in seconds. None: no limit.
    open_files
        Maximum number of open files and sockets.
    processes
        Maximum number of OS processes and threads besides its main one. None: no limit, so a fork bomb in the sandbox
        affects the whole machine.
    disk
        Maximum size of its temporary directory, and of any single file that it writes: bytes, or a string such as
        ``"16 MiB"``. Each file counts as at least 4 KiB. None: no limit.

    Notes
    -----
    Each sandbox has its own ``TMPDIR`` in the worker's scratch directory. If that path is too long for the Unix
    sockets of ``multiprocessing``, ``TMPDIR`` leads there through a short symbolic link. If the scratch directory is
    deleted, checkpoints continue, and ``TMPDIR`` is recreated, empty, within two seconds.

    Examples
    --------
    >>> limits = Resources(memory="64 MiB", cpu=0.5)
    >>> limits.memory
    67108864
    >>> cluster.create_sandbox("shop", Shop, resources=limits)  # doctest: +SKIP
    """

    memory: int | str | None = None
    cpu: float = 0.1
    cpu_time: Seconds | None = None
    wall_clock: Seconds | None = None
    open_files: int = OPEN_FILES
    processes: int | None = 512
    disk: int | str | None = None

    def __post_init__(self) -> None:
        if self.memory is not None:
            object.__setattr__(self, "memory", parse_bytes(self.memory))
        if self.disk is not None:
            object.__setattr__(self, "disk", parse_bytes(self.disk, "disk"))
        if self.cpu != 0 and not _is_positive(self.cpu):
            raise InvalidSpec(f"cpu={self.cpu!r} must be a fraction of one core, such as 0.5.")
        _convert_optional(self, "cpu_time", none_means="no limit")
        _convert_optional(self, "wall_clock", none_means="no limit")
        validate_count(self.open_files, "open_files", least=32)
        validate_count(self.processes, "processes", least=0, none_means="no limit")

    @property
    def memory_bytes(self) -> int | None:
        """The memory limit in bytes."""
        return None if self.memory is None else int(self.memory)

    @property
    def disk_bytes(self) -> int | None:
        """The disk limit in bytes."""
        return None if self.disk is None else int(self.disk)


class _Default(str):
    """A default that can be distinguished from the same string passed by the caller; pickled as a plain string."""

    __slots__ = ()

    def __reduce__(self) -> tuple[type[str], tuple[str]]:
        return str, (str(self),)


class _DefaultSeconds(float):
    """As `_Default`, for a duration."""

    __slots__ = ()

    def __reduce__(self) -> tuple[type[float], tuple[float]]:
        return float, (float(self),)


_INTERVAL: Durability = _Default("interval")  # type: ignore[assignment]
_EVERY_SECOND = _DefaultSeconds(1.0)
#: The stored form of ``fsync=False``. A stored False is the default of releases up to 0.10, which nobody chose.
_NO_FSYNC = "never"


@refusing_unknown
@immutable
class Checkpoint:
    """When a sandbox's state is checkpointed, and to how many other nodes it is replicated.

    With ``durability="reply"``, every reply waits until a checkpoint that contains its effect is stored: on the
    sandbox's own node, and in the state directory or, if there is none, on at least one other node. An acknowledged
    change therefore survives the loss of the node at any time. With neither other nodes nor a state directory, it
    survives only the loss of the OS process. If a checkpoint cannot be stored, the call raises
    `superlearner.errors.NotDurable`: it was executed, but its effect may be lost. Replies that are close together
    share one checkpoint, which contains the states of all processes, so this mode suits small states. Messages that
    the sandbox sends on its own, such as a cast to another sandbox, do not wait.

    Parameters
    ----------
    every
        Seconds between checkpoints; skipped if no message was handled since the last one. None: no time-based
        checkpoints.
    messages
        Messages between checkpoints. None: no count-based checkpoints.
    copies
        The number of replicas on other nodes, in addition to the one on the sandbox's own node. With
        ``durability="reply"`` and state in an object store, that store takes their place.
    keep
        The number of versions that each node keeps, so that a bad one has a fallback.
    durability
        ``"interval"``: replies are sent immediately, and changes since the latest checkpoint may be lost. ``"reply"``:
        a reply is sent once its effect is stored.
    fsync
        Whether a durable reply also waits until its checkpoint is synced to disk, and so survives a power cut. None:
        it does wherever the state outlives the cluster. False: checkpoints are only synced every two seconds. True
        implies ``durability="reply"``, and refuses a cluster without a state directory.

    Notes
    -----
    For a state of 1 MiB or more, each location keeps at most two versions, and the next periodic checkpoint is
    delayed by ten times the duration of the last one, up to a minute. Storing it does not block the node. If a state
    larger than 16 MiB does not fit on the disk or within the sandbox's ``disk`` limit, the checkpoint fails and the
    previous one is kept.

    Examples
    --------
    Save every two seconds, and accept the loss of the changes since then:

    >>> Checkpoint(every=2.0).durability
    'interval'

    Store every change before it is acknowledged:

    >>> durable = Checkpoint(durability="reply", copies=1)
    >>> durable.durability
    'reply'
    >>> cluster.create_sandbox("bank", Bank, checkpoint=durable)  # doctest: +SKIP
    """

    every: Seconds | None = _EVERY_SECOND
    messages: int | None = None
    copies: int = 2
    keep: int = 3
    durability: Durability = _INTERVAL
    fsync: bool | None = None

    @property
    def chosen_durability(self) -> Durability | None:
        """The durability that the caller specified; None: the default.

        >>> Checkpoint(copies=1).chosen_durability, Checkpoint(durability="interval").chosen_durability
        (None, 'interval')
        """
        return None if isinstance(self.durability, _Default) else self.durability

    @property
    def _is_periodic_by_choice(self) -> bool:
        """Whether the caller has specified when to take checkpoints, and has not asked for durable replies.

        >>> Checkpoint(every=5)._is_periodic_by_choice, Checkpoint(copies=1)._is_periodic_by_choice
        (True, False)
        """
        has_schedule = self.every is not _EVERY_SECOND or self.messages is not None
        return self.durability == "interval" and (has_schedule or self.chosen_durability is not None)

    def __getstate__(self) -> list[Any]:
        fsync = _NO_FSYNC if self.fsync is False else self.fsync
        state = [self.every, self.messages, self.copies, self.keep, self.durability, fsync]
        # A default must stay one: in a Dask task, it would otherwise choose periodic checkpoints for an actor.
        return [... if isinstance(value, _Default | _DefaultSeconds) else value for value in state]

    def __setstate__(self, state: list[Any]) -> None:
        pairs = zip(fields(self), state, strict=False)
        stored = {each.name: value for each, value in pairs if value is not ...}
        stored["fsync"] = {True: True, _NO_FSYNC: False}.get(stored.get("fsync", False))
        for each in fields(self):
            object.__setattr__(self, each.name, stored.get(each.name, each.default))

    def __post_init__(self) -> None:
        if isinstance(self.every, str) and self.every in get_args(Durability):
            raise InvalidSpec(
                f"every={self.every!r} is not a duration, but a durability. "
                f"Write Checkpoint(durability={self.every!r})."
            )
        if self.every is not _EVERY_SECOND:
            _convert_optional(self, "every", none_means="no time-based checkpoints")
        if self.durability not in get_args(Durability):
            raise InvalidSpec(
                f'durability={self.durability!r} must be "interval" (replies are sent immediately; changes since '
                'the latest checkpoint may be lost) or "reply" (a reply is sent once its effect is stored).'
            )
        if not isinstance(self.fsync, bool | None):
            raise InvalidSpec(f"fsync={self.fsync!r} must be True, False or None.")
        if self.fsync:
            if self.chosen_durability == "interval":
                raise InvalidSpec(
                    'fsync=True makes replies wait for the disk, but with durability="interval" they wait for '
                    'nothing: use durability="reply", or omit fsync.'
                )
            object.__setattr__(self, "durability", "reply")
        validate_count(self.messages, "messages", none_means="no count-based checkpoints")
        validate_count(self.copies, "copies", least=0)
        validate_count(self.keep, "keep", least=1)


def validate_labels(labels: Any, option: str) -> dict[str, str]:
    """Return `labels` as a dict if they map strings to strings, else raise `InvalidSpec`.

    >>> validate_labels({"zone": "a"}, "labels")
    {'zone': 'a'}
    """
    if not isinstance(labels, Mapping) or not all(
        isinstance(text, str) and text for pair in labels.items() for text in pair
    ):
        raise InvalidSpec(f'{option}={labels!r} must map strings to strings, such as {{"zone": "a"}}.')
    return dict(labels)


def _validate_env(env: Any) -> dict[str, str]:
    """Return a copy of valid environment variables. The error omits the values, which may be secrets."""
    if not isinstance(env, Mapping) or not all(
        isinstance(name, str)
        and isinstance(value, str)
        and name
        and "=" not in name
        and "\0" not in name + value
        for name, value in env.items()
    ):
        raise InvalidSpec('env must map variable names to strings, such as {"OMP_NUM_THREADS": "1"}.')
    return dict(env)


def _validate_amounts(amounts: Any) -> dict[str, float]:
    if not isinstance(amounts, Mapping) or not all(
        isinstance(name, str) and _is_positive(amount) for name, amount in amounts.items()
    ):
        raise InvalidSpec(
            f'Worker resources must map names to positive numbers, such as {{"GPU": 1}}, not {amounts!r}.'
        )
    return dict(amounts)


@immutable
class SandboxSpec:
    """The specification of a sandbox: everything needed to start it on any node.

    Options and defaults:

    - ``node``: ``"auto"`` (chosen by ``placement``) or a node's name;
    - ``placement``: ``"least_loaded"`` (default) or ``"uniform"``;
    - ``restart``: ``"permanent"`` (default), ``"transient"`` or ``"temporary"``, as for any child;
    - ``max_restarts`` within ``max_seconds``: how often its OS process is restarted on one node before
      another node is tried (3 in 5 s);
    - ``start_timeout``: seconds within which it must be ready (30);
    - ``shutdown``: seconds that it gets to stop gracefully before it is killed (5);
    - ``labels``: its labels, matched by the ``anti_affinity`` of other sandboxes;
    - ``node_selector``: labels that its node must have (none);
    - ``anti_affinity``: it never shares a node with a sandbox whose labels include these (none);
    - ``group``: the group it belongs to (None); the group then decides on its restarts, so
      ``max_restarts`` and ``max_seconds`` are ignored.
    - ``on_unresponsive``: what happens when its OS process stops responding, as with a plain handler that never
      returns: ``"report"`` (default) records ``sandbox_unresponsive`` and waits, ``"restart"`` also kills it, and it
      restarts as after any other exit, within ``max_restarts``;
    - ``unresponsive_after``: seconds without a response before that happens (5; at least 0.5). With ``"restart"``, set
      it well above the longest time that a plain handler may take;
    - ``workers``: the names of the only nodes that it may run on, also after a failover (any);
    - ``worker_resources``: the amounts of Dask's worker resources that it reserves, such as ``{"GPU": 1}`` (none);
    - ``env``: additional environment variables of its OS process (none).
    """

    id: str
    #: The application, serialised by the client; opaque to everything but the sandbox.
    application: bytes = field(default=b"", repr=False)
    node: str = "auto"
    placement: PlacementStrategy = "least_loaded"
    resources: Resources = field(default_factory=Resources)
    checkpoint: Checkpoint = field(default_factory=Checkpoint)
    restart: Restart = "permanent"
    max_restarts: int = 3
    max_seconds: Seconds = 5.0
    start_timeout: Seconds = 30.0
    shutdown: Seconds = 5.0
    labels: Mapping[str, str] = field(default_factory=dict)
    node_selector: Mapping[str, str] = field(default_factory=dict)
    anti_affinity: Mapping[str, str] = field(default_factory=dict)
    group: str | None = None
    on_unresponsive: OnUnresponsive = "report"
    unresponsive_after: Seconds = 5.0
    # Specs that earlier releases have stored lack these, so they need plain defaults.
    workers: Sequence[str] | None = None
    worker_resources: Mapping[str, float] | None = None
    env: Mapping[str, str] | None = field(default=None, repr=False)

    def __post_init__(self) -> None:
        validate_id(self.id, "sandbox id")
        if self.node is None:
            raise InvalidSpec("node=None is not valid: use node='auto', or the name of a node.")
        if self.group is not None:
            validate_id(self.group, "group id")
        for option in ("labels", "node_selector", "anti_affinity"):
            object.__setattr__(self, option, validate_labels(getattr(self, option), option))
        if self.node != "auto":
            validate_id(self.node, "node")
        choice(self.placement, "placement", get_args(PlacementStrategy))
        choice(self.restart, "restart", get_args(Restart))
        choice(self.on_unresponsive, "on_unresponsive", get_args(OnUnresponsive))
        validate_count(self.max_restarts, "max_restarts", least=0)
        convert_fields(self, "max_seconds", "start_timeout", "shutdown", positive=True)
        silence = self.unresponsive_after
        convert_fields(self, "unresponsive_after")
        if not SHORTEST_SILENCE <= self.unresponsive_after < math.inf:
            raise InvalidSpec(
                f"unresponsive_after={silence!r} must be a number of seconds, {SHORTEST_SILENCE} or more."
            )
        if self.workers is not None:
            if not isinstance(self.workers, list | tuple) or not self.workers:
                raise InvalidSpec(
                    f'workers={self.workers!r} must be a list of node names, such as ["alpha"].'
                )
            object.__setattr__(self, "workers", tuple(validate_id(name, "node") for name in self.workers))
        if self.worker_resources is not None:
            object.__setattr__(self, "worker_resources", _validate_amounts(self.worker_resources))
        if self.env is not None:
            object.__setattr__(self, "env", _validate_env(self.env))
        _require_type(self.resources, "resources", Resources, 'memory="64 MiB"')
        example = (
            f"durability={self.checkpoint!r}" if self.checkpoint in get_args(Durability) else "every=2.0"
        )
        _require_type(self.checkpoint, "checkpoint", Checkpoint, example)

    def options(self) -> dict[str, Any]:
        """Return the options as plain data. Of ``env`` there are only the names, because its values may be secrets.

        >>> options = SandboxSpec("shop", env={"PASSWORD": "moonlight"}).options()
        >>> options["checkpoint"]["durability"], options["env"]
        ('interval', ['PASSWORD'])
        """
        options = asdict(self)
        del options["id"]
        del options["application"]
        return options | {"env": sorted(self.env or ())}

    def without_group(self) -> SandboxSpec:
        """Return the same spec without a group."""
        return replace(self, group=None)


@immutable
class GroupSpec:
    """Sandboxes that are supervised together.

    Options and defaults:

    - ``strategy``: ``"one_for_one"`` (default), ``"one_for_all"`` or ``"rest_for_one"``, as for any supervisor;
    - ``max_restarts`` within ``max_seconds``: how often the group restarts members before it gives up (3 in 60 s).

    >>> GroupSpec("web", strategy="rest_for_one").max_restarts
    3
    """

    id: str
    strategy: Strategy = "one_for_one"
    max_restarts: int = 3
    max_seconds: Seconds = 60.0

    def __post_init__(self) -> None:
        validate_id(self.id, "group id")
        convert_fields(self, "max_seconds")
        # A supervisor's spec validates the options.
        SupervisorSpec(
            strategy=self.strategy, max_restarts=self.max_restarts, max_seconds=self.max_seconds, id=self.id
        )
