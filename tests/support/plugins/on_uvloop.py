"""A pytest plugin that runs the tests, their clients, and Dask's schedulers and workers on uvloop."""

import asyncio
import os

import uvloop


def pytest_configure():  # not on import: collecting doctests imports this module too
    os.environ["DASK_DISTRIBUTED__ADMIN__EVENT_LOOP"] = "uvloop"
    # Event loop policies are deprecated since Python 3.14.
    asyncio.new_event_loop = asyncio.events.new_event_loop = uvloop.new_event_loop
