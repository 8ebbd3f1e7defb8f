"""The scripts and style sheets that are built from ``superlearner/frontend``."""

from functools import cache
from importlib.resources import files


@cache
def asset(name: str) -> str:
    """Return the text of a built file."""
    return (files("superlearner") / "views" / "static" / name).read_text("utf-8")
