"""The server survives ten thousand malformed requests, with bounded memory and file descriptors."""

import asyncio
import collections
import re
import time
from pathlib import Path
from urllib.parse import urlsplit

import psutil
import pytest

from superlearner.arsenal.http.tokens import read
from tests.support.arsenal.arsenal_kit import fetch, serving
from tests.support.arsenal.malformed import STATUS, Attempt, Malformed

SEED = 20
NUMBER = 10_000
#: Concurrent connections.
AT_ONCE = 32
#: Seconds that the server may take over one of them.
PATIENCE = 30.0
#: Connections that start a request and then stay silent for the whole test.
SILENT = 40
ANSWER = re.compile(rb"HTTP/1\.1 (\d{3}) ")

pytestmark = [pytest.mark.full, pytest.mark.slow, pytest.mark.timeout(240)]


async def tried(port: int, attempt: Attempt) -> list[int]:
    """Send a request; return the statuses received until the server closes the connection."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    try:
        writer.write(attempt.sent)
        if attempt.ending == "broken off":
            await writer.drain()
            return []
        async with asyncio.timeout(PATIENCE):
            told = await reader.read(-1)
    except ConnectionError:  # closed while there was still something unread
        return []
    finally:
        writer.transport.abort()
    return [int(status) for status in ANSWER.findall(told)]


def is_right(attempt: Attempt, statuses: list[int]) -> bool:
    """Return whether these responses are acceptable."""
    match attempt.ending:
        case "answered":
            return len(statuses) == 2 and 400 <= statuses[0] < 500 and statuses[1] == 200
        case "refused":
            return len(statuses) <= 1 and all(400 <= status < 500 for status in statuses)
        case "broken off":
            return statuses == []


def test_server_survives_ten_thousand_malformed_requests(cluster):
    with serving() as (process, where):
        url = where["url"].removesuffix("/api/v1")
        address, token = (
            urlsplit(url),
            {one.access: one.secret for one in read(Path(where["token_file"]))}["admin"],
        )
        server = psutil.Process(process.pid)
        malformed = Malformed(SEED, address.netloc, token)
        asyncio.run(all_tried(address.port, malformed, 500))  # warm-up: one-time allocations are not counted
        before = server.memory_info().rss, settled(server, 0)
        asyncio.run(all_tried(address.port, malformed, NUMBER))
        assert fetch(url + STATUS, token=token).status == 200
        assert fetch(url + STATUS, token="forged").status in {401, 429}
        assert server.memory_info().rss - before[0] < 64 * 2**20
        assert settled(server, before[1]) <= before[1]


def settled(server: psutil.Process, wanted: int) -> int:
    """Return the number of open descriptors. This polls, because closing one sends no event."""
    deadline = time.monotonic() + 5
    while server.num_fds() > wanted and time.monotonic() < deadline:
        time.sleep(0.05)
    return server.num_fds()


async def all_tried(port: int, malformed: Malformed, number: int) -> None:
    """Send the attempts while the silent connections are open, and check each response."""
    silent = [await asyncio.open_connection("127.0.0.1", port) for _ in range(SILENT)]
    for count, (_, writer) in enumerate(silent):
        whole = malformed.good() if count % 2 else malformed.post(b"{}" * 50)
        writer.write(whole[:-10])
    wrong: list[tuple[Attempt, list[int]]] = []
    seen = collections.Counter[str]()
    attempts = malformed.attempts(number)

    async def work() -> None:
        for attempt in attempts:
            statuses = await tried(port, attempt)
            seen[attempt.kind] += 1
            if not is_right(attempt, statuses):
                wrong.append((attempt, statuses))

    await asyncio.gather(*(work() for _ in range(AT_ONCE)))
    if number == NUMBER:  # the server closes the connections whose bodies never arrive
        async with asyncio.timeout(PATIENCE):
            assert set(await asyncio.gather(*(reader.read() for reader, _ in silent[::2]))) == {b""}
    for _, writer in silent:
        writer.transport.abort()
    assert not wrong, [(one.kind, one.sent[:300], statuses) for one, statuses in wrong[:10]]
    assert sum(seen.values()) == number
    assert min(seen.values()) >= number // len(seen)
