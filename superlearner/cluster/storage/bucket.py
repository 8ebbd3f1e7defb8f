"""A prefix of an S3 bucket, through obstore. All methods block, and may be called from any thread.

obstore retries throttled requests (429, 503), other server errors and broken connections with backoff, follows paged
listings, and uploads large objects in parts. Every other failure becomes an `OSError` that holds no credentials.
"""

from __future__ import annotations

import os
import re
import time
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import timedelta
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from superlearner._util.clocks import monotonic
from superlearner._util.install_command import install_command
from superlearner._util.paths import local_path
from superlearner.core.durability.conditional_writes import Read, Requests, Swap, Tagged
from superlearner.core.instance.decisions import Now, Pause
from superlearner.errors import InvalidSpec, Unsupported

if TYPE_CHECKING:
    from obstore.store import S3Store

T = TypeVar("T")
_URL = re.compile(r"s3://([A-Za-z0-9][\w.-]*)((?:/(?!\.\.?(?:/|$))[\w!*'()=.-]+)*)/?", re.ASCII)
_PROBE_KEY = re.compile(r"probes/[0-9a-f]{32}/(access|\d+)")
#: Other names of obstore's options: its own, and those of s3fs, which Dask's ``storage_options`` use.
_ALIASES = {
    alias: name
    for name, aliases in {
        "access_key_id": ("key", "aws_access_key_id"),
        "secret_access_key": ("secret", "aws_secret_access_key"),
        "session_token": ("token", "aws_token", "aws_session_token"),
        "skip_signature": ("anon",),
        "endpoint": ("endpoint_url", "aws_endpoint", "aws_endpoint_url"),
        "region": ("region_name", "aws_region"),
    }.items()
    for alias in aliases
}
#: Options that are dictionaries. The first two hold further options of the top level.
_NESTED = ("client_kwargs", "config", "client_options", "retry_config")
#: Timeouts in seconds: for a request with little data, and for each part of a state or an application.
_QUICK, _BULK = 3.0, 120.0
#: Seconds during which a request is retried. It is short, so that a caller gets `NotDurable` rather than a timeout.
_RETRY = 1.5
#: Seconds before each retry of an upload that got 409, which obstore does not retry.
_CONFLICT_BACKOFF = (0.05, 0.2, 0.5)
#: The probe runs this many races at once, each between this many writers.
_RACES, _RACERS = 8, 3
#: A probe's objects were abandoned, as in an outage or a crash, once they are this much older than another probe's.
_ABANDONED = timedelta(minutes=30)


def state_location(
    state_dir: str | os.PathLike[str] | None,
    options: Mapping[str, Any] | None = None,
    what: str = "state_dir",
) -> str | Bucket | None:
    """Return the bucket that a user named as `what`, or else the absolute path."""
    if isinstance(state_dir, str) and state_dir.startswith("s3://"):
        return Bucket(state_dir, options or {})
    if options:
        raise InvalidSpec(f'storage_options needs {what}="s3://bucket/prefix"; nothing was changed.')
    return None if state_dir is None else str(local_path(state_dir, what).absolute())


class Bucket:
    """The objects below an ``s3://bucket/prefix`` URL. Only the URL is ever shown, never the `options`."""

    def __init__(self, url: str, options: Mapping[str, Any]) -> None:
        if not _URL.fullmatch(url):  # it may hold a password
            raise InvalidSpec(
                "state_dir is a URL, but not of the form s3://bucket/prefix with letters, digits and -_.=; nothing "
                "was created. Pass credentials in storage_options or in the environment."
            )
        if not isinstance(options, Mapping):
            raise InvalidSpec("storage_options must be a dictionary; nothing was changed.")
        for name in _NESTED:
            if not isinstance(options.get(name), Mapping | None):
                raise InvalidSpec(f"storage_options[{name!r}] must be a dictionary; nothing was changed.")
        self.url = url.rstrip("/")
        self._options = {
            _ALIASES.get(str(name).lower(), name): value
            for level in (options, options.get("client_kwargs") or {}, options.get("config") or {})
            for name, value in level.items()
            if name not in _NESTED[:2] and value is not None
        }
        if not re.fullmatch(r"https?://[^\s@]+", str(self._options.get("endpoint", "https://default"))):
            raise InvalidSpec(
                'The endpoint in storage_options must be a URL such as "https://host:9000", without credentials; '
                "nothing was changed."
            )

    def __repr__(self) -> str:
        return self.url

    def __reduce__(self) -> tuple[type[Bucket], tuple[str, dict[str, Any]]]:
        return Bucket, (self.url, self._options)

    @cached_property
    def _quick(self) -> S3Store:
        return self._open(_QUICK)

    @cached_property
    def _bulk(self) -> S3Store:
        return self._open(_BULK)

    def _open(self, timeout: float) -> S3Store:
        try:
            from obstore.store import S3Store
        except ImportError:
            raise Unsupported(
                f"Object storage needs the package obstore, which is missing. Install it: {install_command('s3')}"
            ) from None
        options = _override_environment(self._options)
        # An http:// endpoint is an explicit choice; without one, requests use TLS.
        client = {
            "allow_http": True,
            "timeout": timedelta(seconds=timeout),
            **options.pop("client_options", {}),
        }
        retry = {
            "max_retries": 6,
            "retry_timeout": timedelta(seconds=_RETRY),
            "backoff": {
                "init_backoff": timedelta(seconds=0.05),
                "max_backoff": timedelta(seconds=0.5),
                "base": 2,
            },
            **options.pop("retry_config", {}),
        }
        name, _, prefix = self.url.removeprefix("s3://").partition("/")
        try:  # `from_url` panics on HTTP options such as allow_http, and rejects aws_endpoint_url_s3
            return S3Store(name, prefix=prefix or None, client_options=client, retry_config=retry, **options)  # type: ignore[arg-type]
        except BaseException as error:  # its message may quote a value
            if not isinstance(error, Exception) and not _is_panic(error):
                raise
            unknown = re.search(r"key: '(\w+)' is not valid", str(error))
            problem = (
                f"has the unknown option {unknown[1]!r}"
                if unknown
                else "is incomplete or has an invalid value"
            )
            raise InvalidSpec(
                f"storage_options {problem}; nothing was changed. Use key, secret, token, endpoint_url and "
                "region_name, or the options of obstore's S3Store."
            ) from None

    def read(self, key: str) -> Tagged[bytes]:
        """Return a small object."""
        with suppress(FileNotFoundError), _os_errors():
            found = self._quick.get(key)
            tag = found.meta["e_tag"]
            return Tagged(bytes(found.bytes()), tag)
        return Tagged(None, None)

    def swap(self, key: str, body: bytes, tag: str | None, *, patient: bool = False) -> str | None:
        """Write a small object if it still has `tag` (None: if it is missing); return the new tag, or None.

        None stands for 412, for 409 (a concurrent request) and for the 404 of a deleted object.
        """
        store = self._bulk if patient or len(body) > 2**20 else self._quick
        from obstore.exceptions import AlreadyExistsError, PreconditionError

        with _os_errors(), suppress(AlreadyExistsError, PreconditionError):
            return store.put(key, body, mode="create" if tag is None else {"e_tag": tag})["e_tag"]
        return None

    def run(
        self, requests: Requests[T], key: str, pack: Callable[[Any], bytes], unpack: Callable[[bytes], Any]
    ) -> T:
        """Execute a rule of `superlearner.core.durability.conditional_writes` on one object."""
        result: Any = None
        try:
            while True:
                match requests.send(result):
                    case Read():
                        found = self.read(key)
                        result = Tagged(None if found.value is None else unpack(found.value), found.tag)
                    case Swap(value, tag):
                        result = self.swap(key, pack(value), tag)
                    case Now():
                        result = monotonic()
                    case Pause(seconds):
                        time.sleep(seconds)
        except StopIteration as finished:
            outcome: T = finished.value
            return outcome

    def upload(self, key: str, content: bytes | Path) -> None:
        """Write an object of any size, unconditionally."""
        store = self._quick if isinstance(content, bytes) and len(content) < 2**20 else self._bulk
        from obstore.exceptions import AlreadyExistsError

        put = partial(store.put, key, content, chunk_size=8 * 2**20, max_concurrency=4)
        with _os_errors():
            for backoff in _CONFLICT_BACKOFF:  # after a 409, S3 wants a multipart upload started again
                with suppress(AlreadyExistsError):
                    put()
                    return
                time.sleep(backoff)
            put()

    def download(self, key: str) -> Iterator[bytes]:
        """Yield an object of any size in blocks; raise `FileNotFoundError` if it is missing."""
        with _os_errors():
            yield from map(bytes, self._bulk.get(key).stream(min_chunk_size=2**20))

    def keys(self, folder: str) -> list[str]:
        """Return the keys of all objects below a folder."""
        with _os_errors():
            return [found["path"] for page in self._quick.list(folder) for found in page]

    def delete(self, keys: Iterable[str]) -> None:
        """Delete objects, if they exist."""
        if chosen := list(keys):
            with suppress(FileNotFoundError), _os_errors():
                self._bulk.delete(chosen)

    def why_unusable(self, *, race: bool = False) -> str | None:
        """Return why this process cannot keep state here, as in "The store ..."; None if it can.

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
            return f"cannot be used: {error}. Check the bucket's name, the endpoint and the credentials"
        except (Unsupported, InvalidSpec) as error:
            return f"cannot be used: {error.what().rstrip('.')}"
        return None

    def _delete_probes(self, folder: str) -> None:
        """Delete the objects of this probe and of abandoned ones. Ages are by the store's clock."""
        with _os_errors():
            listed = [one for page in self._quick.list("probes") for one in page]
        written = {one["path"]: one["last_modified"] for one in listed if _PROBE_KEY.fullmatch(one["path"])}
        self.delete(
            key
            for key, at in written.items()
            if key.startswith(folder) or written.get(f"{folder}/access", at) - at > _ABANDONED
        )

    def _is_atomic(self, folder: str) -> bool:
        with ThreadPoolExecutor(_RACES) as threads:
            return all(threads.map(self._has_one_winner, (f"{folder}/{n}" for n in range(_RACES))))

    def _has_one_winner(self, key: str) -> bool:
        """Race writers to create an object, then to replace it."""
        tag = None
        with ThreadPoolExecutor(_RACERS) as threads:
            for _ in range(2):
                bodies = [uuid.uuid4().bytes for _ in range(_RACERS)]
                if sum(map(bool, threads.map(partial(self.swap, key, tag=tag, patient=True), bodies))) > 1:
                    return False
                if (found := self.read(key)).value not in bodies:
                    return False
                tag = found.tag
        return True


def _override_environment(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return options for obstore in which no ``AWS_*`` variable alters the given endpoint or keys."""
    options = dict(given)
    if "endpoint" in options and "AWS_ENDPOINT_URL_S3" in os.environ:  # obstore prefers it to `endpoint`
        options.setdefault("aws_endpoint_url_s3", options["endpoint"])
    keys = {name: options.get(name) for name in ("access_key_id", "secret_access_key")}
    if all(keys.values()) and "session_token" not in options and "AWS_SESSION_TOKEN" in os.environ:
        # That token belongs to other keys, and no option unsets it.
        options.setdefault("credential_provider", lambda: {**keys, "token": None, "expires_at": None})
    return options


def _is_panic(error: BaseException) -> bool:
    """Return whether Rust code has panicked. That is not an `Exception`, so uncaught it stops a Dask process."""
    return type(error).__name__ == "PanicException"


@contextmanager
def _os_errors() -> Iterator[None]:
    """Reduce obstore's errors to their cause: S3's error responses quote the access key and the session token."""
    try:
        yield
    except (Unsupported, InvalidSpec):
        raise
    except BaseException as error:
        if _is_panic(error):
            raise OSError("the endpoint or the credentials are malformed") from None
        if not isinstance(error, Exception):
            raise
        text = str(error)
        code = re.search(r"<Code>(\w+)</Code>", text)
        missing = isinstance(error, FileNotFoundError) and not (code and code[1] == "NoSuchBucket")
        raise (FileNotFoundError if missing else OSError)(_cause(text, code and code[1])) from None


def _cause(text: str, code: str | None) -> str:
    if re.search(r"/latest/(api/token|meta-data)", text):
        return "no credentials were found"
    if status := re.search(r"status code: (\d{3})", text):
        return f"the store returned {status[1]} {code or ''}".rstrip()
    if "redirect without LOCATION" in text:
        return "the bucket is in another region (set region_name or AWS_REGION)"
    if refused := re.search(r"DeleteObjects request failed.*?\(code: (\w+)\)", text):
        return f"the store refused to delete an object ({refused[1]})"
    if re.search(r"Header missing|invalid \w+ response", text):
        return "the response is not that of an S3 server"
    if re.search(r"timed ?out", text, re.IGNORECASE):
        return "the store did not respond in time"
    if "certificate" in text.lower():
        return "the store's TLS certificate was not accepted"
    return "the store could not be reached"
