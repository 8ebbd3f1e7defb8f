"""The warm-up of the fork server."""

from __future__ import annotations

import threading

import psutil

from superlearner.sandbox.spawn.warmup import warm_up


def test_warmup_leaks_nothing():
    warm_up()  # what is made once stays: caches, and what asyncio makes at its first use
    me = psutil.Process()
    before = (me.num_fds(), threading.active_count(), me.children())
    warm_up()
    assert (me.num_fds(), threading.active_count(), me.children()) == before
