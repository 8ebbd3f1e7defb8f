"""Data on `self`: checkpoints do not contain it, and this is reported once."""

import asyncio
import logging
import threading

import pytest

from superlearner.otp import GenServer, NoReply, Reply, Runtime, child, supervisor


class Total(GenServer):
    """Executes functions on attributes set by `init`; what `init` sets is harmless."""

    trap_exit = True

    def __init__(self):
        self.made = True

    def init(self):
        self.total, self.items, self.rate = 0, [], 2
        return NoReply(None)

    def handle_call(self, work, sender, state):
        return Reply(work(self), state)

    def handle_cast(self, work, state):
        work(self)
        return NoReply(state)

    async def handle_info(self, work, state):
        await work(self)
        return NoReply(state)

    def terminate(self, reason, state):
        self.closed = True


def add(server):
    server.total += 10
    server.seen = True
    return server.total


def grow(server):
    server.items.append(1)
    return len(server.items)


def told(rt):
    return [
        (event.name, event.pid, event.detail["class"], event.detail["attributes"], event.detail["handler"])
        for event in rt.events(kind="state_on_self")
    ]


@pytest.fixture
def rt():
    with Runtime(child(Total, name="it")) as runtime:
        yield runtime


class TestReported:
    def test_setting_attributes_warns_once_per_process(self, rt, caplog):
        first = str(rt.whereis("it"))
        assert [rt.call("it", add) for _ in range(3)] == [10, 20, 30]
        assert told(rt) == [("it", first, "Total", ["total", "seen"], "handle_call")]
        rt.terminate("it")
        rt.which_children("root")  # once it replies, it has handled that exit
        assert rt.call("it", add) == 10  # this is what the event warns of
        assert [pid for _, pid, *_ in told(rt)] == [first, str(rt.whereis("it"))]
        [warning] = [record for record in caplog.records if record.levelno == logging.WARNING]
        assert (
            "Total keeps self.total, self.seen outside of its state, as detected after handle_call."
            in warning.getMessage()
        )

    @pytest.mark.parametrize("verb", ["cast", "send"])
    def test_warning_names_the_handler(self, verb):
        seen, found = [], threading.Event()

        def listen(event):
            if event.kind == "state_on_self":
                seen.append(event)
                found.set()

        with Runtime(child(Total, name="it"), on_event=listen) as rt:
            if verb == "cast":
                rt.cast("it", add)
            else:
                rt.send("it", lambda server: asyncio.to_thread(add, server))
            assert found.wait(10)
        assert seen[0].detail["handler"] == {"cast": "handle_cast", "send": "handle_info"}[verb]

    def test_attributes_set_in_handle_continue_are_reported(self):
        class Later(GenServer):
            def init(self):
                return NoReply(0, continue_="connect")

            def handle_continue(self, value, state):
                self.connection = "open"
                return state

        with Runtime(child(Later, name="it")) as rt:
            rt.get_state("it")
            assert told(rt)[0][3:] == (["connection"], "handle_continue")

    def test_in_place_list_change_is_detected(self, rt):
        assert rt.call("it", grow) == 1
        assert [rest for _, _, *rest in told(rt)] == [["Total", ["items"], "handle_call"]]

    @pytest.mark.parametrize("event", ["snapshot", "kill"])
    def test_change_after_many_messages_is_still_reported(self, rt, event):
        for _ in range(200):
            rt.cast("it", lambda _: None)
        rt.call("it", add)
        assert told(rt) == []
        if event == "snapshot":
            rt.snapshot()
        else:
            rt.terminate("it")
        assert told(rt)[0][3:] == (["total", "seen"], None)


class TestHarmless:
    def test_attributes_set_in_init_are_not_reported(self, rt):
        assert rt.call("it", lambda server: server.rate) == 2
        rt.snapshot()
        rt.stop()  # nor what `terminate` sets
        assert told(rt) == []

    def test_init_attributes_survive_restart_and_checkpoint(self, rt):
        snapshot = rt.snapshot()
        rt.terminate("it")
        rt.which_children("root")
        assert rt.call("it", lambda server: server.rate) == 2
        with Runtime(child(Total, name="it"), restore=snapshot) as other:
            assert other.call("it", lambda server: server.rate) == 2

    def test_init_and_code_change_attributes_are_not_reported_after_reload(self, rt):
        class Newer(Total):
            def __init__(self):
                self.made = "anew"

        rt.reload(supervisor([child(Newer, id="Total", name="it")], id="root"))
        assert rt.call("it", lambda server: (server.rate, server.made)) == (2, "anew")
        assert told(rt) == []

    def test_other_objects_and_calls_outside_a_process_are_ignored(self, rt):
        alone = Total()
        alone.init()
        assert add(alone) == 10
        assert rt.call("it", lambda _: add(alone)) == 20
        assert told(rt) == []
