"""Tells a retry from another request with the same id.

A digest has two halves, and a retry must match one of them:

- a hash of the unpickled request, which is the same from every client, however the request shares its objects;
- a hash of the received bytes, which is the same on every worker, whatever order its hash seed gives to sets.

A function in a request is compared by its code and defaults, not by the variables that it uses.

Releases up to 0.5.0 stored one hash of twice the length, of which the first half is compared.
"""

import hashlib
import io
import pickle
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any

from superlearner.pickling.classes.class_state import content_hash, hash_by_names
from superlearner.pickling.classes.fingerprints import legacy_hash
from superlearner.pickling.other_python.origin import python_within
from superlearner.sandbox.calls.actor_messages import Invoke
from superlearner.sandbox.payloads.parcel import HoldsParcel, Parcel, Payload
from superlearner.sandbox.payloads.payload import loads

_SIZE = 16
_HALF = _SIZE // 2
#: What `content_hash` returns for any tuple that it cannot pickle, such as one that is nested too deeply.
_UNHASHABLE = b"tuple"


def request_digest(target: Any, request: Any, received: Payload) -> bytes:
    """Return the digest of a request that was unpickled from `received`."""
    # A proxy gives each call a new id and a new ticket, so the arguments need not be read.
    if type(request) is Invoke and request.ticket:
        return _hash(b"%d" % request.ticket)
    content = _content(target, request)
    if type(request) is Invoke:  # its arguments are still the received bytes
        return _hash(content)

    of_bytes = hashlib.blake2b(repr(target).encode(), digest_size=_HALF)
    if isinstance(received, Parcel):
        for span in received.spans:
            of_bytes.update(received.blob.copy(*span))
    else:
        of_bytes.update(received)
    first_half = of_bytes.digest() if content == _UNHASHABLE else _hash(content)[:_HALF]
    return first_half + of_bytes.digest()


def inherited(digest: bytes) -> bytes:
    """Mark a digest that release 0.11.0 or earlier has computed under another Python.

    It covers the bytecode of the classes in a request, so a request with code is then recognised by its id alone.
    """
    return digest[:_SIZE] + b"?"


def is_same_request(stored: bytes, target: Any, request: Any, received: Payload) -> bool:
    """Return whether a request is the one whose digest is `stored`."""
    if len(stored) > _SIZE:
        if not isinstance(received, bytes) or python_within(received):
            return True
        stored = stored[:_SIZE]
    digest = request_digest(target, request, received)
    if stored[:_HALF] == digest[:_HALF] or stored[_HALF:] == digest[_HALF:]:
        return True
    if stored[:_HALF] == _hash(content_hash((target, request)))[:_HALF]:  # 0.6.0 to 0.11.0
        return True
    return stored in map(_hash, _legacy_contents(target, request, received))


def _content(target: Any, request: Any) -> bytes:
    written = io.BytesIO()
    try:
        pickler = pickle.Pickler(written, 5)
        pickler.fast = True
        pickler.dump((target, request))
    except HoldsParcel:  # the large arguments of an actor, whose proxy never reuses an id: do not read them
        return bytes(Parcel.around((target, request)).header().data)
    except Exception:  # the value contains itself, or its class is pickled by value
        return hash_by_names((target, request))
    return written.getvalue()


def _legacy_contents(target: Any, request: Any, received: Payload) -> Iterator[bytes]:
    """Yield what earlier releases may have hashed instead of `_content`."""
    if type(request) is Invoke:
        with suppress(Exception):  # up to 0.5.0, clients sent enum members and fields without their names
            arguments = pickle.dumps(loads(request.arguments), 5)
            yield _content(target, replace(request, arguments=arguments))
    else:
        yield legacy_hash(content_hash((target, request)))  # 0.3.0 to 0.5.0
        yield bytes(received)  # up to 0.2.0


def _hash(data: bytes) -> bytes:
    return hashlib.blake2b(data, digest_size=_SIZE).digest()
