"""Invalid times are rejected immediately: a single NaN would stop all timers of the event loop."""

import math

import pytest

from superlearner.errors import CallTimeout, InvalidSpec, NoProcess, ProcessDied
from superlearner.otp import GenServer, NoReply, Reply, Runtime, child, receive, self_, send_after, spawn

BAD = [math.nan, -1, "soon", True]


class Timed(GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, state):
        match request:
            case ("wait", timeout):
                return Reply("waits", state, timeout=timeout)
            case ("later", seconds):
                return Reply(refusal(lambda: send_after(self_(), "late", seconds)), state)
            case "never":
                return NoReply(state)
        return Reply(request, state)


def refusal(work):
    try:
        work()
    except InvalidSpec as error:
        return str(error)
    return None


@pytest.fixture
def rt():
    with Runtime(child(Timed, name="timed")) as running:
        yield running


@pytest.mark.parametrize("bad", BAD, ids=repr)
def test_invalid_call_timeout(rt, bad):
    for ask in (lambda: rt.call("timed", "x", timeout=bad), lambda: rt.get_state("timed", timeout=bad)):
        with pytest.raises(InvalidSpec, match=r"(seconds, 0 or more|not a valid duration); nothing was done"):
            ask()
    with pytest.raises(CallTimeout):  # the timers still run
        rt.call("timed", "never", timeout=0.01)


@pytest.mark.parametrize("long", [math.inf, 1e12, None], ids=repr)
def test_call_timeout_may_be_very_long(rt, long):
    assert rt.call("timed", "x", timeout=long) == "x"


@pytest.mark.parametrize("bad", BAD, ids=repr)
def test_invalid_timer_delay(rt, bad):
    assert "seconds=" in rt.call("timed", ("later", bad))


@pytest.mark.parametrize("bad", BAD, ids=repr)
def test_invalid_timeout_returned_by_handler(rt, bad):
    with pytest.raises(ProcessDied, match="return a timeout of 0 or more seconds, or a string"):
        rt.call("timed", ("wait", bad))


def test_invalid_receive_timeout(rt):
    async def taking():
        await receive(timeout=math.nan)

    class Spawner(Timed):
        def handle_call(self, request, sender, state):
            return Reply(spawn(taking, monitor=True), state)

        def handle_info(self, message, state):
            return message.reason

    pid = rt.start_child("root", child(Spawner, name="spawner"))
    rt.call(pid, "go")
    assert "timeout=nan" in str(rt.get_state(pid))


def test_misspelled_name_gets_a_suggestion(rt):
    with pytest.raises(NoProcess, match="Did you mean 'timed'"):
        rt.call("tiemd", 1)
