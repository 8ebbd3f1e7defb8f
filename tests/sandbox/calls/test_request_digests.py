"""A retry is recognised on every worker and in every release's checkpoints, and another request never is."""

import asyncio
import contextlib
import hashlib
import os
import pickle
import subprocess
import sys
from dataclasses import dataclass
from datetime import date
from http import HTTPStatus

import pytest
from distributed import Client, LocalCluster

import superlearner as sl
from superlearner.errors import RequestIdTaken
from superlearner.sandbox.calls.actor_messages import Invoke
from superlearner.sandbox.calls.request_digests import is_same_request, request_digest
from superlearner.sandbox.payloads import payload
from superlearner.testing import VirtualCluster


def blake(data):
    return hashlib.blake2b(data, digest_size=16).digest()


def circular(*items):
    """Return a request that, like one with a notebook's class, is compared by its `content_hash`."""
    request = [*items]
    request.append(request)
    return request


def test_either_the_content_or_the_bytes_identify_a_request():
    stored = request_digest("till", {0, 8}, b"sent")
    assert is_same_request(stored, "till", {0, 8}, b"pickled otherwise")
    assert is_same_request(stored, "till", {8, 0}, b"sent")
    assert not is_same_request(stored, "till", {0, 9}, b"other")
    assert not is_same_request(stored, "hall", {0, 8}, b"sent")


def test_large_requests_are_compared_by_all_their_bytes():
    def received(last):
        return payload.dumps_message(pickle.PickleBuffer(bytes(2**18) + last))

    stored = request_digest("till", "one order", received(b"a"))
    assert is_same_request(stored, "till", "reordered", received(b"a"))
    assert not is_same_request(stored, "till", "reordered", received(b"b"))


def test_requests_that_cannot_be_hashed_are_compared_by_their_bytes():
    request = {date(2027, 1, 1)}, (n for n in ())
    stored = request_digest("till", request, b"one")
    assert is_same_request(stored, "till", request, b"one")
    assert not is_same_request(stored, "till", request, b"other")


@pytest.mark.parametrize(
    ("stored", "retry"),
    [
        ("f3d47283272eff692ebb71e19b0d395b", ("add", 5)),
        (blake(b"sent").hex(), circular()),
        ("83d3e172125ed66d82a637dfa6c33f91", circular({date(2027, 1, 1)})),
    ],
    ids=["every release", "up to 0.2.0", "0.3.0 to 0.5.0"],
)
def test_released_digests_stay_valid(stored, retry):
    assert is_same_request(bytes.fromhex(stored), "till", retry, b"sent")
    assert not is_same_request(bytes.fromhex(stored), "till", circular("other"), b"other")


def test_a_method_call_matches_the_plain_pickle_that_released_clients_sent():
    def call(dumps, status):
        return Invoke("record", dumps(((status,), {})))

    stored = request_digest("actor", call(lambda value: pickle.dumps(value, 5), HTTPStatus.OK), b"")
    assert is_same_request(stored, "actor", call(payload.dumps, HTTPStatus.OK), b"")
    assert not is_same_request(stored, "actor", call(payload.dumps, HTTPStatus.GONE), b"")


def test_a_proxys_call_is_known_by_its_ticket():
    stored = request_digest("actor", Invoke("add", b"", ticket=7), b"")
    assert is_same_request(stored, "actor", Invoke("add", b"", ticket=7), b"")
    assert not is_same_request(stored, "actor", Invoke("add", b"", ticket=8), b"")
    assert not is_same_request(stored, "actor", Invoke("add", b""), b"")


def test_a_booking_for_other_dates_does_not_get_the_stored_reply():
    @dataclass
    class Booking:
        nights: set

    class Hotel(sl.GenServer):
        def handle_call(self, booking, sender, state):
            return sl.Reply(min(booking.nights).month, state)

    with VirtualCluster(nodes=1) as cluster:
        hotel = cluster.create_sandbox("hotel", Hotel)
        for _ in range(3):
            assert hotel.call("Hotel", Booking({date(2027, 1, 1)}), request_id="a") == 1
        with pytest.raises(RequestIdTaken, match="earlier request may have taken effect"):
            hotel.call("Hotel", Booking({date(2027, 5, 1)}), request_id="a")


@contextlib.contextmanager
def worker_with_seed(seed, scheduler, folder):
    """Run a worker without a nanny, which would give all workers the same hash seed."""
    command = [sys.executable, "-m", "dask", "worker", scheduler, "--no-nanny"]
    command += ["--host", "127.0.0.1", "--no-dashboard", "--dashboard-address", "127.0.0.1:0"]
    command += ["--name", f"seed-{seed}", "--nthreads", "1", "--local-directory", str(folder)]
    with subprocess.Popen(command, env=os.environ | {"PYTHONHASHSEED": seed}) as worker:
        try:
            yield
        finally:
            worker.terminate()


@pytest.mark.slow
def test_a_retry_is_recognised_on_a_worker_with_another_hash_seed(tmp_path):
    class Till(sl.GenServer):
        def init(self):
            return 0

        def handle_call(self, order, sender, count):
            return sl.Reply((count + 1, hash("seat")), count + 1)

    async def retry_elsewhere(cluster):
        shop = await cluster.create_sandbox("shop", Till, node="seed-1")
        order = ("book", {f"seat {number}" for number in range(10)})
        _, first_hash = await shop.call("Till", order, request_id="order-17", timeout=60)
        await shop.migrate("seed-2")
        assert await shop.call("Till", order, request_id="order-17", timeout=60) == (1, first_hash)
        count, second_hash = await shop.call("Till", order, timeout=60)
        assert count == 2
        assert second_hash != first_hash

    async def main(workers):
        loopback = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"}
        async with (
            LocalCluster(n_workers=0, asynchronous=True, **loopback) as dask,
            Client(dask, asynchronous=True) as client,
        ):
            for seed in "12":
                workers.enter_context(worker_with_seed(seed, dask.scheduler_address, tmp_path))
            await client.wait_for_workers(2, timeout=180)
            async with sl.connect(client, asynchronous=True) as cluster:
                await retry_elsewhere(cluster)

    with contextlib.ExitStack() as workers:
        asyncio.run(main(workers))
