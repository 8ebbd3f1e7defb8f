"""What the rest of superlearner may use of the runtime's internals, such as a sandbox's host."""

# ruff: noqa: F401
# mypy: implicit-reexport

from superlearner.otp._pid import Pid
from superlearner.otp._processes.brief import head, proxy_text
from superlearner.otp._processes.callback_check import (
    class_findings,
    explain_missing_attribute,
    explain_refusal,
)
from superlearner.otp._processes.class_host import ClassHost
from superlearner.otp._processes.deadlines import Deadline, Deadlines
from superlearner.otp._processes.excerpts import excerpt, public_reason, public_repr
from superlearner.otp._processes.gateway import Gateway, OnDown, SandboxAddress
from superlearner.otp._processes.kernel import Kernel, label
from superlearner.otp._processes.misuse import Finding, misuse_observers
from superlearner.otp._processes.private_calls import PrivateCaller
from superlearner.otp._processes.process import (
    CALL,
    CAST,
    INFO,
    TRACED,
    AsyncRun,
    Entry,
    Process,
    Sender,
    async_run,
    current,
    is_async,
    refuse_simulated_connection,
    this_process,
    without_stamp,
)
from superlearner.otp._processes.server import ServerProcess
from superlearner.otp._runtime import snapshot as snapshots
from superlearner.otp._runtime.async_runtime import timed_out
from superlearner.otp._runtime.blocking import blocking_at
from superlearner.otp._runtime.reload import warn_after_reload
from superlearner.otp._runtime.restored_classes import ApplicationClasses
from superlearner.otp._runtime.snapshot import describe_failure, dumps, parts
from superlearner.otp._runtime.traces import MAX_DURATION, MAX_EVENTS
