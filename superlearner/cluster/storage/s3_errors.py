"""Reduces obstore's errors to their cause: S3's error responses quote the access key and the session token."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from superlearner.errors import InvalidSpec, Unsupported


class Unavailable(OSError):
    """The store seems to be down: no connection, a server error, or a response from something else."""


class Overloaded(Unavailable):
    """The store throttled the request, or the connection broke; in that case the outcome is unknown."""


class NoResponse(Overloaded):
    """The request timed out, so its outcome is unknown."""


class Conflict(Unavailable):
    """A condition failed (412), or a concurrent request came first (409)."""


def is_panic(error: BaseException) -> bool:
    """Return whether this is a Rust panic, which is not an `Exception` and would stop a Dask process."""
    return type(error).__name__ == "PanicException"


@contextmanager
def os_errors() -> Iterator[None]:
    """Raise obstore's errors as `OSError`; it is an `Unavailable` if a retry may succeed."""
    try:
        yield
    except Unsupported, InvalidSpec, Unavailable:
        raise
    except BaseException as error:
        if is_panic(error):
            raise OSError("the endpoint or the credentials are malformed") from None
        if not isinstance(error, Exception):
            raise
        raise _classify(str(error)) from None


def _classify(text: str) -> OSError:
    if re.search(r"/latest/(api/token|meta-data)", text):
        return OSError("no credentials were found")
    if status := re.search(r"status code: (\d{3})", text):
        code = re.search(r"<Code>(\w+)</Code>", text)
        return _of_status(int(status[1]), code[1] if code else "")
    text = re.sub(r"\S*/\S*", "", text)  # URLs and keys contain names that users chose
    if "redirect without LOCATION" in text:
        return OSError("the bucket is in another region (set region_name or AWS_REGION)")
    if refused := re.search(r"DeleteObjects request failed.*?\(code: (\w+)\)", text):
        return OSError(f"the store refused to delete an object ({refused[1]})")
    if re.search(r"Header missing|invalid \w+ response|non-partial response", text):
        return Unavailable("the response is not that of an S3 server")
    if re.search(r"timed ?out", text, re.IGNORECASE):
        return NoResponse("the store did not respond in time")
    if "certificate" in text.lower():
        problem = "has expired" if "expired" in text.lower() else "was not accepted"
        return OSError(f"the store's TLS certificate {problem}")
    if re.search(r"ConnectionReset|BrokenPipe|Incomplete|UnexpectedEof", text):
        return Overloaded("the connection to the store broke")
    return Unavailable("the store could not be reached")


def _of_status(status: int, code: str) -> OSError:
    """Return the error for a response; one without S3's error code may come from a proxy.

    >>> _of_status(404, "NoSuchKey"), _of_status(404, "")
    (FileNotFoundError('the store returned 404 NoSuchKey'), Unavailable('the store returned 404'))
    """
    kind: type[OSError] = OSError
    if code == "NoSuchKey":
        kind = FileNotFoundError
    elif status in {409, 412}:
        kind = Conflict
    elif status in {408, 429} or code in {"SlowDown", "RequestTimeout"}:
        kind = Overloaded
    elif status >= 500 or code in {"", "NoSuchUpload"}:  # an upload is gone once it is complete
        kind = Unavailable
    return kind(f"the store returned {status} {code}".rstrip())
