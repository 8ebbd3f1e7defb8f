"""With ``max_concurrency``, a plain method runs only while the async ones are at an ``await``."""

import asyncio
import time
from contextlib import nullcontext

import pytest

from superlearner.errors import CallsItself
from superlearner.testing import VirtualCluster


class Account:
    def __init__(self):
        self.balance = 0
        self.is_depositing = False
        self.log = []

    def deposit(self, amount, auditor=None):
        balance = self.balance
        self.is_depositing = True
        time.sleep(0.1)
        if auditor is not None:
            auditor.note("checked").result()
        self.balance = balance + amount

    async def add_during_deposit(self):
        while not self.is_depositing:  # noqa: ASYNC110 - it must be able to wake within the plain method
            await asyncio.sleep(0.001)
        self.balance += 1

    async def add_in_tasks(self):
        await asyncio.gather(asyncio.wait_for(self.add_during_deposit(), None))

    async def add_on_timeout(self):
        try:
            async with asyncio.timeout(0.05):
                await asyncio.Event().wait()
        except TimeoutError:
            self.balance += 1

    async def add_after_call(self, auditor):
        await auditor.note("asked")
        await self.add_during_deposit()

    def note(self, entry):
        self.log.append(entry)

    async def note_async(self, entry):
        self.log.append(entry)

    def wait_for_async(self, me):
        call = me.note_async("never")
        time.sleep(0.05)  # the call leaves the mailbox
        call.result()


@pytest.fixture(params=["simulated", pytest.param("real", marks=pytest.mark.slow)])
def account(request):
    with (
        VirtualCluster(1)
        if request.param == "simulated"
        else nullcontext(request.getfixturevalue("cluster")) as cluster
    ):
        yield cluster.actor(Account, max_concurrency=10, durable=False)


@pytest.mark.parametrize("method", ["add_during_deposit", "add_in_tasks", "add_on_timeout"])
def test_no_update_is_lost(account, method):
    for call in [getattr(account, method)(), account.deposit(10)]:
        call.result()
    assert account.balance == 11


def test_a_plain_method_gets_its_replies_while_the_others_are_paused(cluster):
    account = cluster.actor(Account, max_concurrency=10, durable=False)
    auditor = cluster.actor(Account, durable=False)
    for call in [account.add_after_call(auditor), account.deposit(10, auditor)]:
        call.result()
    assert account.balance == 11


def test_calls_of_both_kinds_begin_in_order(account):
    calls = [(account.note if number % 3 else account.note_async)(number) for number in range(60)]
    for call in calls:
        call.result()
    assert account.log == list(range(60))


def test_a_plain_method_cannot_wait_for_an_async_one_of_its_actor(account):
    with pytest.raises(CallsItself, match="make the method async"):
        account.wait_for_async(account).result()
    assert account.log == []
