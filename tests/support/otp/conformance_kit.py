"""Scriptable servers, in a plain and an async version, and a log of starts and exits."""

import asyncio
from collections import deque

import pytest

from superlearner.otp import GenServer, Ignore, NoReply, Reply, Runtime, Stop, child, supervisor

HANDLERS = ("init", "handle_call", "handle_cast", "handle_info", "handle_continue", "terminate")


def plain(server):
    """The server class unchanged."""
    return server


def with_async_handlers(server):
    """The same server with async handlers, each of which yields to the event loop."""

    def wrap(handler):
        async def run(self, *args):
            await asyncio.sleep(0)
            result = handler(self, *args)
            return await result if asyncio.iscoroutine(result) else result

        return run

    handlers = {name: wrap(getattr(server, name)) for name in HANDLERS}
    return type(f"Async{server.__name__}", (server,), handlers)


#: Runs a test with plain and with async handlers.
both_flavours = pytest.mark.parametrize("flavour", [plain, with_async_handlers], ids=["plain", "async"])


class Doer(GenServer):
    """Executes the functions that it receives as messages."""

    def init(self, state=None):
        return NoReply(state)

    def handle_call(self, request, sender, state):
        return request(sender, state)

    def handle_cast(self, message, state):
        return message(state)

    def handle_info(self, message, state):
        return message(state) if callable(message) else NoReply([*(state or ()), message])

    def handle_continue(self, value, state):
        return value(state)


class Trapping(Doer):
    trap_exit = True


def answer(value=None):
    """A request whose reply is a value, or the result of calling a function inside the server."""
    return lambda _sender, state: Reply(value() if callable(value) else value, state)


class Member(GenServer):
    """Logs ``+a`` when it starts, ``-a reason`` when it is terminated, and ``!a`` when it fails to start.

    `plan` lists the outcomes of its next starts: "ok", "fail", "ignore" or a function that `init` calls. Any further
    start succeeds.
    """

    trap_exit = True

    def init(self, log, me, plan=None):
        what = plan.popleft() if plan else "ok"
        if callable(what):
            return what()
        log.append(f"{'!' if what == 'fail' else '?' if what == 'ignore' else '+'}{me}")
        match what:
            case "fail":
                return Stop("no")
            case "ignore":
                return Ignore()
        return (log, me)

    def handle_call(self, request, sender, state):
        return request(sender, state)

    def handle_cast(self, message, state):
        return message(state)

    def terminate(self, reason, state):
        log, me = state
        log.append(f"-{me}" if reason == "shutdown" else f"-{me} {reason}")


def member(log, me, *plan, cls=Member, **options):
    """A child spec for a `Member` that is registered under its id."""
    return child(cls, log, me, deque(plan), id=me, name=me, **options)


def took(log):
    """Return the log's entries, and clear it."""
    said = " ".join(log)
    log.clear()
    return said


def running(*children, **options):
    """A runtime with these children under its root."""
    return Runtime(supervisor(children, **options), asynchronous=True)


async def ended(rt):
    """Wait for the root to exit; return its reason."""
    return await rt.wait(5)


async def settled(rt, name="root"):
    """Wait until a supervisor has handled all that it was sent before."""
    await rt.count_children(name)


async def kill_and_settle(rt, target, reason="boom", supervisor="root"):
    await rt.kill(target, reason)
    await settled(rt, supervisor)


async def turns_until(condition):
    """Run the event loop until a condition holds."""
    while True:
        if condition():
            return
        await asyncio.sleep(0)
