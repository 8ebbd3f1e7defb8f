"""Joins the files in ``static`` for a widget, whose script cannot import files."""

from __future__ import annotations

import re
from importlib.resources import files

from superlearner.views.web.page import STYLES, code

_STATIC = files("superlearner.views") / "static"


def joined(*modules: str) -> str:
    """Return ES modules as one script, without their imports and exports."""
    return re.sub(r"^import .*;$|^export ", "", _read(modules), flags=re.MULTILINE)


def styles(*sheets: str) -> str:
    """Return the stage's style sheet, followed by others that build on it."""
    return code(STYLES) + _read(sheets)


def _read(names: tuple[str, ...]) -> str:
    return "\n".join((_STATIC / name).read_text("utf-8") for name in names)
