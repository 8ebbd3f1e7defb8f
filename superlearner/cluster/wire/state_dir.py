"""Moved to `superlearner.cluster.storage`."""

from superlearner.cluster.storage.state_dir import StateDirectory

__all__ = ["StateDirectory"]
