"""The ``TypedDict`` from which pydantic can generate a JSON Schema: before Python 3.12, only the backport."""

from typing import TypedDict

__all__ = ["TypedDict"]
