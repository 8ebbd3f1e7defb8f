"""A host sends its reports before a later response; the end of a recording relies on that."""

import asyncio

import pytest

from superlearner.sandbox.payloads.payload import dumps
from tests.support.sandbox.sandbox_kit import on_a_node

pytestmark = pytest.mark.slow


@on_a_node
async def test_a_cast_is_reported_before_the_response_to_a_command_in_the_same_batch(node):
    box = await node.start()
    box.instance.trace()
    await box.command("whereis", "root")

    reports_at_response = asyncio.get_running_loop().create_future()
    command = ["command", 7, box.instance.epoch, "whereis", dumps((("root",), {})), None]
    box.ask("cast", "counter", "increment")
    box.instance.request(command, lambda _: reports_at_response.set_result(repr(node.reports)))
    assert "'phase': 'delivered'" in await reports_at_response
