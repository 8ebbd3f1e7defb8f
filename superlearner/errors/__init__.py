"""The exception hierarchy of superlearner.

Each error reports what happened (its message), whether the request took effect (``definite``), and what to do
(``advice``). ``definite=True`` means that the request certainly did *not* take effect, so it is safe to retry;
``definite=False`` means that it may have taken effect.

>>> error = NoProcess("shop/counter")
>>> error.code, error.definite
('no_process', True)
>>> print(error)
There is no process 'shop/counter'. Check the names in tree() or processes().
"""

from superlearner.errors.base import (
    InvalidSpec,
    InvalidTransition,
    SuperlearnerError,
    Unsupported,
    did_you_mean,
    in_words,
    with_fields,
)
from superlearner.errors.cluster import (
    ClusterClosed,
    ClusterNotFound,
    ClusterSilent,
    DrainFailed,
    MissedEvents,
    NoAlert,
    NoConnection,
    NodeDown,
    NodeNotAvailable,
    NoFault,
    NoPlacement,
    NoQuorum,
    UnknownNode,
    no_such_node,
)
from superlearner.errors.durability import (
    CheckpointFailed,
    DurabilityWarning,
    NotDurable,
    ReplyEvicted,
    RequestExpired,
    RequestIdTaken,
    UnsavedChange,
    unsaved_advice,
)
from superlearner.errors.processes import (
    BadReturn,
    CallsItself,
    CallTimeout,
    MethodRaised,
    NameTaken,
    NoProcess,
    NotEnded,
    NotInProcess,
    NoTrace,
    Overloaded,
    ProcessDied,
    ProcessNotFound,
    StartFailed,
    TooManyTraces,
)
from superlearner.errors.sandboxes import (
    NOT_RESTORED,
    STATE_LOST,
    GroupExists,
    GroupFailed,
    MoveFailed,
    NoEntity,
    NoGroup,
    NoSandbox,
    ReloadFailed,
    SandboxDown,
    SandboxExists,
    SandboxFailed,
    StaleEpoch,
    StateLost,
    is_state_lost,
    sandbox_failure,
)
from superlearner.errors.serialization import ClassMismatch, MessageTooLarge, NotSerializable
from superlearner.errors.supervisors import (
    AlreadyPresent,
    AlreadyStarted,
    ChildNotFound,
    ChildRunning,
    MaxChildren,
)

__all__ = [
    "NOT_RESTORED",
    "STATE_LOST",
    "AlreadyPresent",
    "AlreadyStarted",
    "BadReturn",
    "CallTimeout",
    "CallsItself",
    "CheckpointFailed",
    "ChildNotFound",
    "ChildRunning",
    "ClassMismatch",
    "ClusterClosed",
    "ClusterNotFound",
    "ClusterSilent",
    "DrainFailed",
    "DurabilityWarning",
    "GroupExists",
    "GroupFailed",
    "InvalidSpec",
    "InvalidTransition",
    "MaxChildren",
    "MessageTooLarge",
    "MethodRaised",
    "MissedEvents",
    "MoveFailed",
    "NameTaken",
    "NoAlert",
    "NoConnection",
    "NoEntity",
    "NoFault",
    "NoGroup",
    "NoPlacement",
    "NoProcess",
    "NoQuorum",
    "NoSandbox",
    "NoTrace",
    "NodeDown",
    "NodeNotAvailable",
    "NotDurable",
    "NotEnded",
    "NotInProcess",
    "NotSerializable",
    "Overloaded",
    "ProcessDied",
    "ProcessNotFound",
    "ReloadFailed",
    "ReplyEvicted",
    "RequestExpired",
    "RequestIdTaken",
    "SandboxDown",
    "SandboxExists",
    "SandboxFailed",
    "StaleEpoch",
    "StartFailed",
    "StateLost",
    "SuperlearnerError",
    "TooManyTraces",
    "UnknownNode",
    "UnsavedChange",
    "Unsupported",
    "did_you_mean",
    "in_words",
    "is_state_lost",
    "no_such_node",
    "sandbox_failure",
    "unsaved_advice",
    "with_fields",
]

# Pickles and tracebacks name the classes by their public path, which is also the one that earlier releases load.
for _exported in map(globals().get, __all__):
    if isinstance(_exported, type):
        _exported.__module__ = __name__
