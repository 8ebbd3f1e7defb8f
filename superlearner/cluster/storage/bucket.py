"""A prefix of an S3 bucket, through obstore. All methods block, and may be called from any thread.

Every request is idempotent or conditional, so it can be retried after an unknown outcome. A conditional write that had
succeeded is then rejected, and its caller reads the object. Failures are `OSError`s without credentials.

An upload of 1 MiB or more times out after 10 s, one part of a multipart upload after 12 s, and any other request
after 3 s of silence. A part is sent again once. An upload that has timed out is repeated with 2 minutes per request,
in case the link is merely slow.

A download that is slow or breaks resumes by range. A ``checkpoint_downloading`` event reports its progress every 5 s.
"""

from __future__ import annotations

import itertools
import math
import os
import random
import re
import time
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from superlearner import setting
from superlearner._util.clocks import monotonic
from superlearner._util.install_command import install_command
from superlearner._util.os_compat.files import path_for_cluster
from superlearner._util.paths import local_path
from superlearner.cluster.storage import s3_options
from superlearner.cluster.storage.s3_errors import (
    Conflict,
    NoResponse,
    Overloaded,
    Unavailable,
    is_panic,
    os_errors,
)
from superlearner.core.durability.conditional_writes import Read, Requests, Swap, Tagged
from superlearner.core.instance.decisions import ReadClock, Sleep
from superlearner.core.supervision.restart import Backoff
from superlearner.errors import InvalidSpec, Unsupported

if TYPE_CHECKING:
    from obstore import GetResult
    from obstore.store import S3Store

_URL = re.compile(r"s3://([A-Za-z0-9][\w.-]*)((?:/(?!\.\.?(?:/|$))[\w!*'()=.-]+)*)/?", re.ASCII)
_PROBE_KEY = re.compile(r"probes/[0-9a-f]{32}/(access|\d+)")
#: Read timeouts in seconds: (first attempt, after a timeout). Upload time counts towards them, so they depend on the
#: body's size: under 1 MiB, one part, or multipart.
_SMALL = (3.0, 3.0)
_LARGE = (10.0, 120.0)
_MULTIPART = (12.0, 120.0)
#: Bytes from which a body is large, of one part of an upload, and at least of one block of a download.
_LARGE_SIZE = 2**20
_PART = 8 * 2**20
_DOWNLOAD_BLOCK = 2**16
_CONCURRENT_PARTS = 4
_BACKOFF = Backoff(first=0.05, longest=1.0)
#: Retries while the store seems to be down. They take about 2 s, so that a caller gets `NotDurable`, not a timeout.
_RETRIES = 6
#: The probe's number of concurrent races, and of writers in each.
_RACES = 8
_RACERS = 3
#: Probe objects this much older than the current probe's were abandoned in an outage or a crash.
_ABANDONED = timedelta(minutes=30)


def state_location(
    state_dir: str | os.PathLike[str] | None,
    options: Mapping[str, Any] | None = None,
    what: str = "state_dir",
) -> str | Bucket | None:
    """Convert the user's argument `what` to a bucket or an absolute path."""
    if isinstance(state_dir, str) and state_dir.startswith("s3://"):
        return Bucket(state_dir, options or {})
    if options:
        raise InvalidSpec(f'storage_options needs {what}="s3://bucket/prefix"; nothing was changed.')
    if not isinstance(state_dir, str | os.PathLike | None):
        raise InvalidSpec(f"{what}={state_dir!r} must be a path, an s3:// URL or False; nothing was changed.")
    return None if state_dir is None else path_for_cluster(local_path(state_dir, what))


class Bucket:
    """The objects below an ``s3://bucket/prefix`` URL. Only the URL is ever shown, never the `options`."""

    def __init__(self, url: str, options: Mapping[str, Any]) -> None:
        if not _URL.fullmatch(url):  # it may hold a password
            raise InvalidSpec(
                "state_dir is a URL, but not of the form s3://bucket/prefix with letters, digits and -_.=; nothing "
                "was created. Pass credentials in storage_options or in the environment."
            )
        self.url = url.rstrip("/")
        self._options = s3_options.flatten(options)
        self._stores: dict[tuple[tuple[float, float], bool], S3Store] = {}

    def __repr__(self) -> str:
        return self.url

    def __reduce__(self) -> tuple[type[Bucket], tuple[str, dict[str, Any]]]:
        return Bucket, (self.url, self._options)

    def _open(self, timeouts: tuple[float, float], timed_out: bool) -> S3Store:
        """Return a client with the first of the `timeouts`, or the second for a request that has `timed_out`."""
        try:
            from obstore.store import S3Store
        except ImportError:
            raise Unsupported(
                f"Object storage needs the package obstore, which is missing. Install it: {install_command('s3')}"
            ) from None
        name, _, prefix = self.url.removeprefix("s3://").partition("/")
        try:  # `from_url` panics on HTTP options such as allow_http, and rejects aws_endpoint_url_s3
            options = s3_options.for_obstore(self._options, name)
            given = options["client_options"]
            first, after_timeout = timeouts
            timeout = timedelta(seconds=after_timeout if timed_out else first)
            if "read_timeout" in options:  # a long one, as is usual with s3fs, must not use up the lease
                chosen = timedelta(seconds=float(options.pop("read_timeout")))
                timeout = chosen if timed_out else min(chosen, timeout)
            options["client_options"] = {
                "allow_http": True,  # an http:// endpoint is an explicit choice; without one, requests use TLS
                "timeout": max(timeout, timedelta(seconds=_MULTIPART[1])),
                "read_timeout": given.get("timeout", timeout),
                **given,
            }
            options["retry_config"] = {
                "max_retries": _RETRIES if timeouts is _MULTIPART else 0,  # only obstore can retry one part
                "retry_timeout": 1.5 * timeout,
                "backoff": {
                    "init_backoff": timedelta(seconds=0.05),
                    "max_backoff": timedelta(seconds=1),
                    "base": 2,
                },
                **options.get("retry_config", {}),
            }
            return S3Store(name, prefix=prefix or None, **options)
        except InvalidSpec:
            raise
        except BaseException as error:  # its message may quote a value
            if not isinstance(error, Exception) and not is_panic(error):
                raise
            names = (*self._options, *self._options.get("client_options", ()))
            unknown = [one for one in names if f"key: '{one}' is not valid".lower() in str(error).lower()]
            problem = (
                f"has the unsupported option {unknown[0]!r}"
                if unknown
                else "is incomplete or has an invalid value"
            )
            raise InvalidSpec(
                f"storage_options {problem}; nothing was changed. Use key, secret, token, endpoint_url and "
                "region_name, or the options of obstore's S3Store."
            ) from None

    def _send[T](
        self,
        request: Callable[[S3Store], T],
        timeouts: tuple[float, float] = _SMALL,
        *,
        retries: float = _RETRIES,
    ) -> T:
        """Send a request, and retry it with backoff for at most half of ``store-lease``.

        Throttling, timeouts and broken connections do not count towards `retries`. With 0, there is only one attempt.
        """
        deadline = monotonic() + setting.get("store-lease") / 2
        timed_out = False
        for attempt in itertools.count(1):
            if (timeouts, timed_out) not in self._stores:
                self._stores[timeouts, timed_out] = self._open(timeouts, timed_out)
            started = monotonic()
            try:
                with os_errors():
                    return request(self._stores[timeouts, timed_out])
            except Unavailable as error:
                if not retries or (attempt > 1 and monotonic() > deadline):
                    raise
                if not isinstance(error, Overloaded):
                    retries -= 1
                # obstore's own retry after a timeout may end in another error, such as NoSuchUpload.
                if isinstance(error, NoResponse) or monotonic() - started > timeouts[0]:
                    timed_out = True
            jitter = random.uniform(0.5, 1)
            time.sleep(jitter * _BACKOFF.wait(attempt + 1))
        raise AssertionError

    def read(self, key: str, *, retries: int = _RETRIES) -> Tagged[bytes]:
        """Return a small object."""

        def request(store: S3Store) -> Tagged[bytes]:
            found = _get(store, key)
            tag = found.meta["e_tag"]
            return Tagged(bytes(found.bytes()), tag)

        with suppress(FileNotFoundError):
            return self._send(request, retries=retries)
        return Tagged(None, None)

    def swap(
        self, key: str, body: bytes, tag: str | None, *, patient: bool = False, retries: int = _RETRIES
    ) -> str | None:
        """Compare-and-swap a small object on its `tag` (None: create it); return the new tag, or None on conflict.

        Conflicts are 412, 409 (a concurrent request) and 404 (deleted). An earlier attempt may still have written
        `body`.
        """

        def request(store: S3Store) -> str | None:
            with suppress(Conflict, FileNotFoundError), os_errors():
                return store.put(key, body, mode="create" if tag is None else {"e_tag": tag})["e_tag"]
            return None

        return self._send(request, _LARGE if patient else _timeouts(len(body)), retries=retries)

    def run[T](
        self,
        requests: Requests[T],
        key: str,
        pack: Callable[[Any], bytes],
        unpack: Callable[[bytes], Any],
        *,
        retry: bool = True,
    ) -> T:
        """Execute a rule of `superlearner.core.durability.conditional_writes` on one object."""
        result: Any = None
        retries = _RETRIES if retry else 0
        try:
            while True:
                match requests.send(result):
                    case Read():
                        found = self.read(key, retries=retries)
                        result = Tagged(None if found.value is None else unpack(found.value), found.tag)
                    case Swap(value, tag):
                        result = self.swap(key, pack(value), tag, retries=retries)
                    case ReadClock():
                        result = monotonic()
                    case Sleep(seconds):
                        time.sleep(seconds)
        except StopIteration as finished:
            outcome: T = finished.value
            return outcome

    def upload(self, key: str, content: bytes | Path) -> None:
        """Write an object of any size, unconditionally."""
        size = len(content) if isinstance(content, bytes) else content.stat().st_size
        self._send(
            lambda store: store.put(key, content, chunk_size=_PART, max_concurrency=_CONCURRENT_PARTS),
            _timeouts(size),
        )

    def download(self, key: str) -> Iterator[bytes]:
        """Yield an object of any size in blocks; raise `FileNotFoundError` if it is missing.

        After a failure it resumes by range. Once it has begun, it also waits out a short outage.
        """
        received = 0
        size = math.inf

        def request(store: S3Store) -> tuple[int, Iterator[Any]]:
            found = _get(store, key, received)
            total = found.meta["size"]
            blocks = found.stream(min_chunk_size=_DOWNLOAD_BLOCK)
            first = next(blocks, b"")  # an attempt without progress has failed
            return total, itertools.chain([first], blocks)

        while received < size:
            size, blocks = self._send(request, retries=math.inf if received else _RETRIES)
            with suppress(Unavailable), os_errors():
                for block in map(bytes, blocks):
                    received += len(block)
                    yield block

    def keys(self, folder: str) -> list[str]:
        """Return the keys of all objects below a folder."""
        return [found["path"] for found in self._list(folder)]

    def _list(self, folder: str) -> list[Any]:
        return self._send(lambda store: list(store.list(folder).collect()))

    def delete(self, keys: Iterable[str]) -> None:
        """Delete objects, if they exist."""
        if chosen := list(keys):
            with suppress(FileNotFoundError):
                self._send(lambda store: store.delete(chosen), _LARGE)

    def why_unusable(self, *, race: bool = False) -> str | None:
        """Return why this process cannot use the store, as the end of "The store ..."; None if it can.

        With `race`, concurrent writers test whether conditional writes are atomic. A pass is evidence, not proof.
        """
        folder = f"probes/{uuid.uuid4().hex}"
        try:
            self.upload(f"{folder}/access", b"probe")
            try:
                if self.read(f"{folder}/access").value != b"probe":
                    return "does not return an object that was just written"
                if race and not self._is_atomic(folder):
                    return (
                        "does not enforce conditional writes (If-Match, If-None-Match), so two owners could "
                        "overwrite each other's state. Upgrade the server, or use another store"
                    )
            finally:
                self._delete_probes(folder)
        except OSError as error:
            if "returned 501" in str(error):
                return f"does not support conditional writes, or one of the storage_options: {error}"
            return f"cannot be used: {error}. Check the bucket's name, the endpoint and the credentials"
        except (Unsupported, InvalidSpec) as error:
            return f"cannot be used: {error.what().rstrip('.')}"
        return None

    def _delete_probes(self, folder: str) -> None:
        """Delete the objects of this probe and of abandoned ones. Ages are by the store's clock."""
        listed = self._list("probes")
        written = {one["path"]: one["last_modified"] for one in listed if _PROBE_KEY.fullmatch(one["path"])}
        now = written.get(f"{folder}/access")

        def is_abandoned(key: str) -> bool:
            return now is not None and now - written[key] > _ABANDONED

        self.delete(key for key in written if key.startswith(folder) or is_abandoned(key))

    def _is_atomic(self, folder: str) -> bool:
        with ThreadPoolExecutor(_RACES) as threads:
            return all(threads.map(self._has_one_winner, (f"{folder}/{n}" for n in range(_RACES))))

    def _has_one_winner(self, key: str) -> bool:
        """Race writers to create an object, then to replace it."""
        tag = None
        with ThreadPoolExecutor(_RACERS) as threads:
            for _ in range(2):
                bodies = [uuid.uuid4().bytes for _ in range(_RACERS)]
                results = threads.map(partial(self.swap, key, tag=tag, patient=True), bodies)
                winners = [new_tag for new_tag in results if new_tag]
                if len(winners) > 1:
                    return False
                found = self.read(key)
                if found.value not in bodies:
                    return False
                tag = found.tag
        return True


def _timeouts(size: int) -> tuple[float, float]:
    if size < _LARGE_SIZE:
        return _SMALL
    return _LARGE if size <= _PART else _MULTIPART


def _get(store: S3Store, key: str, offset: int = 0) -> GetResult:
    """Request an object, rejecting a proxy's maintenance page with status 200, which would look like corruption."""
    found = store.get(key, options={"range": {"offset": offset}} if offset else None)
    if found.meta["e_tag"] is None or found.attributes.get("Content-Type", "").startswith("text/html"):
        raise Unavailable("the response is not that of an S3 server")
    return found
