"""A call with a request id, as it passes from one host of a sandbox to the next."""

from typing import Any, NamedTuple

from superlearner.core.durability.stamps import Stamp

#: Maximum bytes of such calls. They are in each checkpoint of the next host until they have their replies.
MAX_RETRY_BYTES = 100 * 2**10


class Retry(NamedTuple):
    """What a node needs to send a call again. Checkpoints have it as a plain list."""

    receiver: str
    target: Any
    body: bytes
    stamp: Stamp
    #: How often the receiver's OS process has died during this call.
    deaths: int
