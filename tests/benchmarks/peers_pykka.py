"""Pykka as a peer: actors that are threads of one process."""

# ruff: noqa: E402 - the peer is imported only once it is known to be isolated

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from isolation import require_loopback_only

require_loopback_only()

import pykka


class Echo(pykka.ThreadingActor):
    def on_receive(self, message: Any) -> Any:
        return message


@contextmanager
def _echo() -> Iterator[Any]:
    echo = Echo.start()
    try:
        yield echo
    finally:
        echo.stop()


def ask() -> Iterator[float]:
    with _echo() as echo:
        began = time.perf_counter()
        for _ in range(10_000):
            echo.ask(1)
        yield 10_000 / (time.perf_counter() - began)


def tell() -> Iterator[float]:
    with _echo() as echo:
        began = time.perf_counter()
        for _ in range(50_000):
            echo.tell(1)
        echo.ask(1)  # handled last, so the whole burst has been processed
        yield 50_000 / (time.perf_counter() - began)
