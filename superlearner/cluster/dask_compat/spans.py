"""Keeps the scheduler's record of superlearner's own tasks bounded.

Dask starts a new task group and a new span whenever all earlier tasks are gone, and keeps both forever.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

import dask

from superlearner.cluster.dask_compat.features import SPANS

if TYPE_CHECKING:
    from distributed import Scheduler

_SPAN = "superlearner"


@contextmanager
def own_span(scheduler: Scheduler) -> Iterator[None]:
    """Submit the block's tasks in superlearner's one span, and drop the finished task groups of that span."""
    if not SPANS.available or "spans" not in scheduler.extensions:
        yield
        return
    if (span := scheduler.extensions["spans"].spans.get(_SPAN)) is not None:
        finished = [group for group in span.groups if scheduler.task_groups.get(group.name) is not group]
        for holder in (span, *scheduler.computations):
            holder.groups.difference_update(finished[1:])  # Dask cannot display a span without any group
        if span.metadata is not None:
            span.metadata["collections"].clear()  # an entry for each submission
    with dask.annotate(span={"name": (_SPAN,), "ids": (_SPAN,)}):
        yield
