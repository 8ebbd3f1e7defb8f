"""Prepares a text for a response of the REST API."""

import re

#: Absolute file paths in a text; ``'/word'`` alone is none.
_PATH = re.compile(r"(?<![\w/.:<])/(?:[\w.+@~-]+/)+[\w.+@~-]*")
_TRACE = re.compile(r"Traceback \(most recent call last\):.*", re.DOTALL)
#: Maximum length of a text.
MAX_TEXT = 2000


def clean_text(text: str) -> str:
    r"""Return a text as one line, without paths, tracebacks and excess length.

    >>> clean_text("No file /home/ann/secret/key.pem here;\nask 'shop/counter'.")
    "No file <path> here; ask 'shop/counter'."
    """
    line = " ".join(_PATH.sub("<path>", _TRACE.sub("<traceback>", text)).split())
    return line if len(line) <= MAX_TEXT else f"{line[:MAX_TEXT]}..."
