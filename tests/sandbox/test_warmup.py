"""The warm-up of the fork server."""

from __future__ import annotations

import threading

import psutil

from superlearner.sandbox.spawn.warmup import warm_up


def test_warmup_leaks_nothing():
    warm_up()  # one-time allocations remain: caches, and what asyncio creates on first use
    me = psutil.Process()
    before = (me.num_fds(), threading.active_count(), me.children())
    warm_up()
    assert (me.num_fds(), threading.active_count(), me.children()) == before
