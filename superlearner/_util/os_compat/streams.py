"""Standard output on Windows, where a pipe has a code page such as cp1252, and breaks with another error."""

import errno
import io
import os
import sys


def prepare_output() -> None:
    """Let this program print any text. A library must not call this: see `encodable`.

    On Windows, pipes and files get UTF-8, unless ``PYTHONIOENCODING`` names an encoding. In any other encoding,
    the characters that it lacks are escaped.
    """
    chosen_encoding, _, chosen_errors = os.environ.get("PYTHONIOENCODING", "").partition(":")
    for stream in (sys.stdout, sys.stderr):
        if not isinstance(stream, io.TextIOWrapper) or stream.encoding == "utf-8":
            continue
        encoding = "utf-8" if sys.platform == "win32" and not chosen_encoding else stream.encoding
        stream.reconfigure(encoding=encoding, errors=stream.errors if chosen_errors else "backslashreplace")


def encodable(text: str) -> str:
    """Return a text with escapes for the characters that standard output cannot encode."""
    encoding = getattr(sys.stdout, "encoding", None) or "utf-8"
    return text.encode(encoding, "backslashreplace").decode(encoding)


def raise_if_pipe_closed(error: Exception) -> None:
    """Raise `BrokenPipeError` if `error` is how Windows reports that standard output has no reader."""
    if sys.platform == "win32" and isinstance(error, OSError) and error.errno == errno.EINVAL:
        try:  # that code has many other causes
            sys.stdout.write("\n")
            sys.stdout.flush()
        except OSError:
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())  # Python flushes again at exit
            raise BrokenPipeError(errno.EPIPE, os.strerror(errno.EPIPE)) from error
