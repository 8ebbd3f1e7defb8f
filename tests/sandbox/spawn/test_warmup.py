"""The warm-up of the fork server."""

import threading
from unittest import mock

import psutil

from superlearner.sandbox.host import main as host
from superlearner.sandbox.spawn.warmup import warm_up


def test_warmup_leaks_nothing():
    warm_up()  # one-time allocations remain: caches, and what asyncio creates on first use
    me = psutil.Process()
    before = (me.num_fds(), threading.active_count(), me.children())
    warm_up()
    assert (me.num_fds(), threading.active_count(), me.children()) == before


def test_the_warmup_of_a_spare_host_rehearses_a_restore():
    warm_up()  # as the fork server does
    with mock.patch.object(host, "check_restore", wraps=host.check_restore) as check_restore:
        warm_up(1)
    check_restore.assert_called_once()
