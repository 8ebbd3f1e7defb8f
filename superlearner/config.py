"""Importing this module registers the default settings with ``dask.config``."""

from __future__ import annotations

from superlearner._util.paths import runtime_dir, state_dir, write_private
from superlearner.setting import everything, get

__all__ = ["everything", "get", "runtime_dir", "state_dir", "write_private"]

get("nodes")  # the first setting that is read registers them
