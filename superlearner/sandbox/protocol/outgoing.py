"""The frames about a host's messages to other sandboxes. The messages themselves are in `calls`."""

from typing import Literal, TypeAlias

from superlearner._util.immutable import immutable_kw_only
from superlearner.sandbox.protocol.codec import Frame
from superlearner.sandbox.protocol.retries import Retry

DeferredStatus = Literal["waiting", "sent", "failed"]


@immutable_kw_only
class RetryCall(Frame):
    """Send a call that an earlier host has passed on; its response arrives like that of any other call."""

    number: int
    call: Retry


@immutable_kw_only
class CallDeferred(Frame):
    """A call begins to wait for a Dask future among its arguments, or that wait is over."""

    receiver: str
    status: DeferredStatus


@immutable_kw_only
class FromInit(Frame):
    """On a migration's target: the next message comes from ``init`` or ``restore``."""


ToNode: TypeAlias = RetryCall | CallDeferred | FromInit
