"""Address schemes: which support fault injection, and their plain Dask equivalents."""

import re
from functools import lru_cache
from urllib.parse import urlsplit

#: Connection arguments for a connection that is exempt from faults; other comm backends ignore them.
EXEMPT = {"exempt": True}
#: The schemes of comm backends with fault injection.
BREAKABLE = {"faulty", "faulty+tls", "simulated"}


def can_break(address: str) -> bool:
    """Return whether faults can be injected on links to this address.

    >>> can_break("faulty+tls://127.0.0.1:1"), can_break("tls://127.0.0.1:1")
    (True, False)
    """
    return address.partition("://")[0] in BREAKABLE


def is_gateway(address: str) -> bool:
    """Return whether this is the address of a scheduler behind Dask Gateway's proxy."""
    return address.startswith("gateway://")


@lru_cache(maxsize=1024)  # durable replies wait for it
def host_of(address: str) -> str:
    """Return the host in an address.

    >>> host_of("tls://10.0.0.7:8786")
    '10.0.0.7'
    """
    return urlsplit(address).hostname or ""


def location(address: str) -> str:
    """Return an address without its scheme, which differs between clients.

    >>> location("faulty+tls://127.0.0.1:8786")
    '127.0.0.1:8786'
    """
    return address.partition("://")[2] or address


def plain_address(address: str) -> str:
    """Return the address of the same server with Dask's own scheme, for clients without superlearner.

    >>> plain_address("faulty+tls://127.0.0.1:1"), plain_address("faulty://a:1"), plain_address("tcp://a:1")
    ('tls://127.0.0.1:1', 'tcp://a:1', 'tcp://a:1')
    """
    return re.sub(r"^faulty://", "tcp://", re.sub(r"^faulty\+", "", address))
