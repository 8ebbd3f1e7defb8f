"""Links, monitors, exit signals and names, following OTP's test suites."""

import asyncio
import gc

import pytest

from superlearner.errors import CallTimeout, NameTaken, NoProcess, ProcessDied
from superlearner.otp import (
    Down,
    Exit,
    ExitSignal,
    NoReply,
    Reply,
    Stop,
    Task,
    Timeout,
    call,
    cancel_timer,
    child,
    demonitor,
    exit_,
    link,
    monitor,
    receive,
    register,
    reply,
    self_,
    send,
    send_after,
    spawn,
    trap_exit,
    unlink,
    unregister,
    whereis,
)
from superlearner.otp._processes.process import Process
from tests.support.otp.conformance_kit import Doer, Trapping, answer, both_flavours, running, turns_until
from tests.support.otp.otp_kit import as_process, asynchronous, inside, until


async def forever():
    await receive(match=lambda _message: False)


async def leave_when_told():
    raise Exit(await receive())


class TestExitSignals:
    @pytest.mark.parametrize(
        ("reason", "trapping", "seen"),
        [
            ("normal", False, None),
            ("normal", True, "message"),
            ("shutdown", False, "shutdown"),
            ("shutdown", True, "message"),
            (("shutdown", "x"), False, ("shutdown", "x")),
            ("boom", False, "boom"),
            ("boom", True, "message"),
            ("kill", False, "killed"),
            ("kill", True, "killed"),
            ("killed", False, "killed"),
            ("killed", True, "message"),
            ("noproc", True, "message"),
        ],
    )
    @as_process
    async def test_effect_of_exit_signal(self, reason, trapping, seen):
        me = self_()

        async def target():
            if trapping:
                trap_exit()
            send(me, "ready")
            send(me, await receive(ExitSignal))

        pid, ref = spawn(target, monitor=True)
        await receive("ready")
        exit_(pid, reason)
        if seen == "message":
            assert await receive() == ExitSignal(me, reason)
            assert await receive() == Down(ref, pid, "normal")
        elif seen is None:
            assert whereis(pid) == pid
            demonitor(ref)
            exit_(pid, "kill")
        else:
            assert whereis(pid) is None
            assert await receive() == Down(ref, pid, seen)

    @pytest.mark.parametrize("reason", ["kill", "killed", "boom", "shutdown", ("shutdown", 1), "normal"])
    @pytest.mark.parametrize("trapping", [True, False], ids=["trapping", "not trapping"])
    @as_process
    async def test_signal_received_when_linked_process_exits(self, reason, trapping):
        me = self_()

        async def partner():
            if trapping:
                trap_exit()
            pid = spawn(leave_when_told, link=True)
            send(me, pid)
            send(me, ("got", await receive(ExitSignal, timeout=1.0)))

        partner_pid, ref = spawn(partner, monitor=True)
        pid = await receive()
        send(pid, reason)
        if trapping:
            # A process that itself exits with the reason "kill" sends a signal that can be trapped.
            assert await receive() == ("got", ExitSignal(pid, reason))
        elif reason == "normal":
            assert whereis(partner_pid) == partner_pid
            demonitor(ref)
            exit_(partner_pid, "kill")
        else:
            assert await receive() == Down(ref, partner_pid, reason)

    @as_process
    async def test_a_killed_process_is_seen_as_killed_along_a_chain_of_links(self):
        me = self_()

        async def chain(left):
            if left:
                spawn(chain, left - 1, link=True)
            else:
                send(me, self_())
            await forever()

        first, ref = spawn(chain, 5, monitor=True)
        last = await receive()
        last_ref = monitor(last)
        exit_(first, "kill")
        downs = {(await receive()).ref: None, (await receive()).ref: None}
        assert downs == {ref: None, last_ref: None}
        assert whereis(last) is None

    @as_process
    async def test_signals_propagate_until_a_process_traps_them(self):
        me = self_()

        async def trapping():
            trap_exit()
            pid = spawn(forever, link=True)
            send(me, pid)
            send(me, await receive())
            await forever()

        end = spawn(trapping)
        pid = await receive()
        exit_(pid, "boom")
        assert await receive() == ExitSignal(pid, "boom")
        assert whereis(end) == end
        exit_(end, "kill")

    @as_process
    async def test_disabling_trap_exit_keeps_received_messages(self):
        trap_exit()
        pid = spawn(leave_when_told, link=True)
        send(pid, "boom")
        signal = await receive(ExitSignal)
        trap_exit(False)
        assert signal == ExitSignal(pid, "boom")
        trap_exit(True)
        exit_(self_(), "note")
        trap_exit(False)
        assert await receive(ExitSignal) == ExitSignal(self_(), "note")

    @as_process
    async def test_signal_to_missing_process_is_ignored(self):
        pid = spawn(leave_when_told)
        exit_(pid, "kill")
        exit_(pid, "kill")
        exit_("nobody", "boom")

    @as_process
    async def test_exit_takes_a_name_too(self):
        pid, ref = spawn(forever, name="target", monitor=True)
        exit_("target", "boom")
        assert await receive() == Down(ref, pid, "boom")

    @asynchronous
    async def test_self_killed_process_stops_at_next_await(self):
        reached, stuck = [], asyncio.get_running_loop().create_future()

        async def suicidal(state):
            partner = spawn(forever, link=True)
            exit_(partner, "boom")  # the signal returns along the link immediately
            reached.append("after")
            await stuck
            reached.append("never")

        async with running(child(Doer, name="it", restart="temporary")) as rt:
            await rt.cast("it", suicidal)
            await turns_until(lambda: reached)
            for _ in range(5):
                await asyncio.sleep(0)
            assert stuck.cancelled()
            assert reached == ["after"]
            (exited,) = [e for e in await rt.events(kind="process_exited") if e.name == "it"]
            assert exited.reason == "boom"

    @asynchronous
    async def test_swallowing_own_exit_does_not_revive_a_process(self):
        after = []

        async def stubborn():
            try:
                exit_(self_(), "boom")
            except Exception:
                after.append("swallowed")
            try:
                send("other", "hello")
            except Exit as error:
                after.append(error.reason)

        async with running(child(Task, stubborn, id="it"), child(Doer, [], id="other", name="other")) as rt:
            await turns_until(lambda: len(after) == 2)
            assert after == ["swallowed", "boom"]
            assert await rt.get_state("other") == []


class TestLinks:
    @as_process
    async def test_link_is_bidirectional_and_idempotent(self):
        trap_exit()
        pid = spawn(leave_when_told)
        link(pid)
        link(pid)
        send(pid, "boom")
        assert await receive() == ExitSignal(pid, "boom")
        assert await receive(timeout=0) == Timeout()

    @as_process
    async def test_one_unlink_undoes_any_number_of_links(self):
        pid, ref = spawn(leave_when_told, monitor=True, link=True)
        link(pid)
        unlink(pid)
        send(pid, "boom")
        assert await receive() == Down(ref, pid, "boom")

    @as_process
    async def test_unlink_works_from_either_side_and_for_missing_process(self):
        me = self_()

        async def partner():
            unlink(me)
            send(me, "unlinked")
            raise Exit(await receive())

        pid, ref = spawn(partner, link=True, monitor=True)
        await receive("unlinked")
        send(pid, "boom")
        assert await receive() == Down(ref, pid, "boom")
        unlink(pid)
        unlink("nobody")
        unlink(me)

    @as_process
    async def test_linking_to_oneself_does_nothing(self):
        link(self_())
        exit_(spawn(forever), "kill")
        assert await receive(timeout=0) == Timeout()

    @as_process
    async def test_received_exit_message_survives_unlink(self):
        trap_exit()
        pid = spawn(forever, link=True)
        exit_(pid, "boom")
        unlink(pid)
        assert await receive(timeout=0) == ExitSignal(pid, "boom")

    @pytest.mark.parametrize("trapping", [True, False], ids=["trapping", "not trapping"])
    @as_process
    async def test_linking_a_dead_process_is_an_exit_signal_with_noproc(self, trapping):
        me = self_()
        gone = spawn(forever)
        exit_(gone, "kill")

        async def linker():
            if trapping:
                trap_exit()
            link(gone)
            send(me, await receive())

        pid, ref = spawn(linker, monitor=True)
        if trapping:
            assert await receive() == ExitSignal(gone, "noproc")
            assert (await receive()).reason == "normal"
        else:
            assert await receive() == Down(ref, pid, "noproc")

    @both_flavours
    @asynchronous
    async def test_linked_server_gets_exit_message_or_exits_too(self, flavour):
        children = [
            child(flavour(Trapping), [], id="trapping", name="trapping"),
            child(flavour(Doer), [], id="plain", name="plain", restart="temporary"),
            child(flavour(Doer), [], id="target", name="target", restart="temporary"),
        ]
        async with running(*children) as rt:
            for name in ("trapping", "plain"):
                await rt.call(name, answer(lambda: link("target")))
            pid = await rt.whereis("target")
            await rt.cast("target", lambda _state: Stop("boom"))
            await until(rt, "process_exited", 2)
            assert await rt.get_state("trapping") == [ExitSignal(pid, "boom")]
            assert await rt.whereis("plain") is None
            assert [e.reason for e in await rt.events(kind="process_exited")] == ["boom", "boom"]

    @asynchronous
    async def test_exit_clears_links_and_monitors_on_both_sides(self):
        async def body():
            async def partner():
                monitor("hub")
                link("hub")
                send_after(self_(), "late", 60.0)
                await forever()

            for _ in range(50):
                pid = spawn(partner)
                await call("hub", answer())
                await call("hub", answer(lambda pid=pid: monitor(pid)))
                exit_(pid, "kill")
            await call("hub", answer())
            return True

        hub = child(Trapping, [], id="hub", name="hub")
        result = asyncio.get_running_loop().create_future()

        async def script():
            result.set_result(await body())

        async with running(hub, child(Task, script, id="script")) as rt:
            assert await result
            (process,) = [p for p in rt.kernel.processes.values() if p.id == "hub"]
            assert len(process.links) == 1
            assert not process.monitors
            assert not process.watchers
            assert not rt.kernel._timers
            assert {p.id for p in rt.kernel.processes.values()} <= {"supervisor", "hub", "script"}
            assert len(rt.kernel.addresses) <= 2 * len(rt.kernel.processes)


class TestMonitors:
    @as_process
    async def test_monitoring_oneself_does_nothing(self):
        ref = monitor(self_())
        demonitor(ref)
        monitor(self_())
        assert await receive(timeout=0) == Timeout()

    @as_process
    async def test_monitor_by_name_watches_current_owner(self):
        pid = spawn(leave_when_told, name="target")
        ref = monitor("target")
        send("target", "bye")
        assert await receive() == Down(ref, pid, "bye")
        assert await receive(timeout=0) == Timeout()
        again = monitor("target")
        assert await receive() == Down(again, "target", "noproc")

    @as_process
    async def test_the_name_is_free_before_down_and_exit_signals_are_seen(self):
        me = self_()

        async def watcher():
            trap_exit()
            link("target")
            monitor("target")
            send(me, "ready")
            for _ in range(2):
                await receive()
                send(me, whereis("target"))

        spawn(watcher)
        await receive("ready")
        spawn(watcher)
        spawn(forever, name="target")
        spawn(watcher)
        await receive("ready")
        exit_("target", "boom")
        register("target")
        assert whereis("target") == me
        unregister("target")
        assert [await receive(timeout=1.0) for _ in range(2)] == [None, None]

    @pytest.mark.parametrize("flush", [True, False])
    @as_process
    async def test_demonitor_of_a_monitor_that_has_fired(self, flush):
        pid, ref = spawn(forever, monitor=True)
        other, other_ref = spawn(forever, monitor=True)
        exit_(pid, "a")
        exit_(other, "b")
        demonitor(ref, flush=flush)
        left = [] if flush else [Down(ref, pid, "a")]
        assert await receive() == (left or [Down(other_ref, other, "b")])[0]

    @as_process
    async def test_repeated_or_unknown_demonitor_is_harmless(self):
        pid, ref = spawn(forever, monitor=True)
        demonitor(ref)
        demonitor(ref, flush=True)
        exit_(pid, "boom")
        assert await receive(timeout=0) == Timeout()

    @as_process
    async def test_a_monitor_is_not_a_link(self):
        async def watcher(target):
            monitor(target)
            await forever()

        target = spawn(forever)
        pid = spawn(watcher, target)
        exit_(pid, "boom")
        assert whereis(target) == target
        exit_(target, "kill")

    @as_process
    async def test_link_and_monitor_both_notify(self):
        trap_exit()
        pid, ref = spawn(leave_when_told, link=True, monitor=True)
        send(pid, "boom")
        assert {type(await receive()) for _ in range(2)} == {Down, ExitSignal}
        assert ref

    @both_flavours
    @asynchronous
    async def test_a_server_gets_down_in_handle_info(self, flavour):
        children = [
            child(flavour(Doer), [], id="watcher", name="watcher"),
            child(flavour(Doer), id="target", name="target", restart="temporary"),
        ]
        async with running(*children) as rt:
            ref = await rt.call("watcher", answer(lambda: monitor("target")))
            pid = await rt.whereis("target")
            await rt.kill("target")
            assert await rt.get_state("watcher") == [Down(ref, pid, "killed")]


class TestNames:
    @as_process
    async def test_one_process_may_have_several_names_and_all_are_freed_with_it(self):
        pid, ref = spawn(forever, name="one", monitor=True)
        register("two", pid)
        with pytest.raises(NameTaken) as taken:
            register("two", pid)
        assert taken.value.pid == pid
        assert whereis("one") == whereis("two") == pid
        exit_("two", "boom")
        await receive(Down)
        assert whereis("one") is whereis("two") is None
        assert ref

    @as_process
    async def test_dead_process_cannot_be_registered(self):
        pid = spawn(forever)
        exit_(pid, "kill")
        with pytest.raises(NoProcess):
            register("name", pid)
        assert whereis("name") is None

    @as_process
    async def test_unknown_name_cannot_be_unregistered(self):
        with pytest.raises(NoProcess):
            unregister("nobody")
        with pytest.raises(NoProcess):
            unregister(self_())

    @as_process
    async def test_duplicate_name_prevents_start(self):
        register("mine")
        with pytest.raises(NameTaken) as taken:
            spawn(forever, name="mine", link=True)
        assert taken.value.pid == self_()

    @as_process
    async def test_messages_to_freed_name_are_dropped_until_reregistered(self):
        first = spawn(forever, name="name")
        exit_(first, "kill")
        send("name", "lost")
        register("name")
        send("name", "kept")
        assert await receive() == "kept"

    @as_process
    async def test_no_pid_is_used_twice(self):
        pids = set()
        for _ in range(100):
            pid = spawn(forever)
            pids.add(pid)
            exit_(pid, "kill")
        assert len(pids) == 100


class TestTimers:
    @as_process
    async def test_timers_fire_in_deadline_order(self):
        for seconds in (0.03, 0.01, 0.02):
            send_after(self_(), seconds, seconds)
        assert [await receive() for _ in range(3)] == [0.01, 0.02, 0.03]

    @as_process
    async def test_timer_outlives_its_creator(self):
        me = self_()

        async def setter():
            send_after(me, "late", 0.01)

        _, ref = spawn(setter, monitor=True)
        assert (await receive()).ref == ref
        assert await receive(timeout=1.0) == "late"

    @as_process
    async def test_cancel_returns_remaining_time_and_then_none(self):
        timer = send_after(self_(), "never", 60.0)
        left = cancel_timer(timer)
        assert 59.0 < round(left, 6) <= 60.0  # on uvloop, no time may have passed
        assert cancel_timer(timer) is None
        assert cancel_timer("no timer") is None

    @as_process
    async def test_timer_for_dead_pid_is_cancelled(self):
        async def short():
            await receive("end")

        pid, _ = spawn(short, monitor=True)
        before = send_after(pid, "late", 60.0)
        send(pid, "end")
        await receive(Down)
        after = send_after(pid, "late", 60.0)
        assert (cancel_timer(before), cancel_timer(after)) == (None, None)

    @as_process
    async def test_zero_delay_timer_follows_queued_messages(self):
        send_after(self_(), "timer", 0)
        send(self_(), "message")
        assert [await receive(), await receive()] == ["message", "timer"]


class TestReceive:
    @as_process
    async def test_unmatched_messages_stay_in_order(self):
        for message in (1, "a", 2, "b", 3):
            send(self_(), message)
        assert await receive(str) == "a"
        assert await receive(lambda m: m == 3) == 3
        assert await receive((str, float)) == "b"
        assert [await receive(), await receive()] == [1, 2]

    @as_process
    async def test_zero_timeout_polls_once(self):
        assert await receive(timeout=0) == Timeout()
        send(self_(), "there")
        assert await receive("else", timeout=0) == Timeout()
        assert await receive(timeout=0) == "there"

    @as_process
    async def test_messages_that_do_not_match_do_not_prolong_the_wait(self):
        async def chatter(to):
            while True:
                send(to, "noise")
                await asyncio.sleep(0.001)

        pid = spawn(chatter, self_())
        before = asyncio.get_running_loop().time()
        assert await receive("signal", timeout=0.03) == Timeout()
        assert asyncio.get_running_loop().time() - before < 1.0
        exit_(pid, "kill")

    @as_process
    async def test_raising_matcher_aborts_receive_and_keeps_the_message(self):
        send(self_(), 0)
        with pytest.raises(ZeroDivisionError):
            await receive(lambda m: 1 / m)
        assert await receive(timeout=0) == 0

    @as_process
    async def test_explicit_timeout_message_is_an_ordinary_message(self):
        send(self_(), None)
        assert await receive() is None


class TestCallsToFunctions:
    @pytest.mark.parametrize("answers", [True, False])
    @as_process
    async def test_function_exit_fails_its_received_call(self, answers):
        async def server():
            _, sender, request = await receive()
            if answers:
                reply(sender, request * 2)
            raise Exit("done")

        pid = spawn(server)
        if answers:
            assert await call(pid, 21, timeout=1.0) == 42
        else:
            with pytest.raises(ProcessDied) as died:
                await call(pid, 21, timeout=1.0)
            assert died.value.reason == "done"

    @as_process
    async def test_unreceived_call_fails_with_callee_or_times_out(self):
        pid = spawn(forever)
        with pytest.raises(CallTimeout):
            await call(pid, 1, timeout=0.01)
        waiting = asyncio.ensure_future(call(pid, 2, timeout=1.0))
        await asyncio.sleep(0)
        exit_(pid, "boom")
        with pytest.raises(ProcessDied):
            await waiting


@pytest.mark.slow
@asynchronous
async def test_dead_processes_leak_no_memory():
    async def body():
        trap_exit()
        for _ in range(10_000):
            pid = spawn(forever, link=True, monitor=True)[0]
            exit_(pid, "boom")
            await receive(Down)
            await receive(ExitSignal)
            await asyncio.sleep(0)
        gc.collect()
        return sum(isinstance(thing, Process) for thing in gc.get_objects())

    assert await inside(body) < 1_000


@both_flavours
@asynchronous
async def test_late_reply_does_not_reach_the_mailbox(flavour):
    release = asyncio.Event()

    async def slow(sender, state):
        await release.wait()
        return Reply("late", state)

    async def body():
        with pytest.raises(CallTimeout):
            await call("slow", slow, timeout=0.001)
        release.set()
        assert await call("slow", answer("next")) == "next"
        return await receive(timeout=0)

    assert await inside(body, child(flavour(Doer), name="slow")) == Timeout()


@asynchronous
async def test_server_drops_deferred_calls_that_timed_out():
    async def body():
        for _ in range(20):
            with pytest.raises(CallTimeout):
                await call("later", lambda _sender, state: NoReply(state), timeout=0)
        return True

    result = asyncio.get_running_loop().create_future()

    async def script():
        result.set_result(await body())

    async with running(child(Doer, name="later"), child(Task, script, id="script")) as rt:
        assert await result
        await rt.get_state("later")
        assert not [p for p in rt.kernel.processes.values() if p.unanswered]
