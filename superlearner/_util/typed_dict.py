"""The ``TypedDict`` from which pydantic can generate a JSON Schema: before Python 3.12, only the backport."""

import sys

if sys.version_info >= (3, 12):
    from typing import TypedDict
else:
    from typing_extensions import TypedDict

__all__ = ["TypedDict"]
