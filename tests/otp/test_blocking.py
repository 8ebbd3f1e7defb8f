"""Plain code that blocks the event loop of a synchronous runtime."""

import asyncio
import logging
import os
import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

import pytest

from superlearner.errors import CallTimeout, NoProcess, StartFailed
from superlearner.otp import (
    GenServer,
    NoReply,
    Reply,
    Runtime,
    Stop,
    cast,
    child,
    receive,
    register,
    supervisor,
    unregister,
)

#: A timeout that is generous even on a busy machine; without an interrupt, the code here would block forever.
SOON = 20.0


@pytest.fixture
def give_up_at_once(monkeypatch):
    """Give up immediately on code that cannot be interrupted."""
    monkeypatch.setattr("superlearner.otp._runtime.loop_thread._INTERRUPT_LIMIT", 0.1)


def loop():
    while True:
        pass


def catch_everything():
    while True:
        try:
            sum(map(str.__len__, map(str, range(1000))))
        except BaseException:
            sys.stderr.write("What was that?")


def catch_twice():
    while True:
        try:
            try:
                loop()
            except BaseException:
                loop()
        except BaseException:
            continue


def catch_and_return():
    try:
        loop()
    except BaseException:
        return


def clean_up_for_ever():
    try:
        loop()
    finally:
        loop()


def doze():
    while True:
        with suppress(BaseException):
            time.sleep(0.01)


def use_verbs():
    while True:
        cast("nobody", 1)
        register("a name")
        unregister("a name")


LOOPS = [loop, catch_everything, catch_twice, catch_and_return, clean_up_for_ever, doze, use_verbs]


class Server(GenServer):
    """Executes a function in the given handler, and signals when it has begun."""

    trap_exit = True

    def init(self, where, work, begun):
        self.where, self.work, self.begun = where, work, begun
        self.block("init")
        return "state"

    def block(self, here):
        if self.where == here:
            self.begun.set()
            self.work()

    def handle_call(self, request, sender, state):
        self.block("handle_call")
        return Reply("alive", state)

    def handle_cast(self, message, state):
        self.block("handle_cast")
        return state

    def terminate(self, reason, state):
        self.block("terminate")


class Async(Server):
    async def handle_call(self, request, sender, state):
        self.block("handle_call")
        return Reply("alive", state)


class Fails(GenServer):
    def init(self):
        return Stop("no money")


def app(where, work, begun=None, server=Server, shutdown=0.05):
    blocks = child(server, where, work, begun or threading.Event(), name="it", shutdown=shutdown)
    return supervisor([child(GenServer, name="other"), blocks])


@pytest.fixture(autouse=True)
def in_time():
    """Fail if a test runs into its own timeout, or leaves threads other than those it names."""
    before, began = set(threading.enumerate()), time.monotonic()
    yield
    assert time.monotonic() - began < SOON
    assert set(threading.enumerate()) == before


def assert_story(rt, where):
    """Check that the log names the interrupted process and its code, and that the tree has exited."""
    exits = {event.name: event for event in rt.events(kind="process_exited")}
    assert "Interrupted: It blocked the event loop" in exits["it"].reason
    assert "test_blocking.py" in exits["it"].detail["traceback"]
    assert where in exits["it"].detail["traceback"]
    assert exits["root"].reason == "killed"
    assert {rt.tree().status, *(one.status for one in rt.tree().children)} == {"exited"}
    with pytest.raises(NoProcess):
        rt.call("it", 1)


def assert_another_works():
    with Runtime(app(None, None)) as rt:
        assert rt.call("it", 1) == "alive"


# Hypothesis has a callback in the garbage collector. Python prints and drops an exception that is raised there; the
# runtime then raises the next one.
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
class TestShutdown:
    @pytest.mark.slow_after(1)
    @pytest.mark.parametrize("work", LOOPS)
    def test_loop_in_handler_is_interrupted(self, work):
        with Runtime(app("handle_call", work)) as rt, pytest.raises(CallTimeout):
            rt.call("it", 1, timeout=0.01)
        assert_story(rt, "handle_call")
        assert_another_works()

    @pytest.mark.parametrize(("server", "where"), [(Async, "handle_call"), (Server, "handle_cast")])
    def test_loop_is_interrupted_in_every_kind_of_handler(self, server, where):
        begun = threading.Event()
        with Runtime(app(where, catch_everything, begun, server)) as rt:
            (rt.cast if where == "handle_cast" else rt.call)("it", 1) if server is Server else _call_apart(rt)
            begun.wait()
        assert_story(rt, where)

    def test_loop_in_terminate_is_interrupted(self):
        with Runtime(app("terminate", catch_everything)) as rt:
            assert rt.call("it", 1) == "alive"
        assert_story(rt, "terminate")

    def test_consecutive_blocking_processes_are_interrupted(self):
        begun = threading.Event()
        servers = [child(Server, "handle_cast", loop, begun, id=n, name=f"s{n}") for n in range(4)]
        with Runtime(supervisor(servers)) as rt:
            for n in range(4):
                rt.cast(f"s{n}", 1)
            begun.wait()
            rt.stop(timeout=0)
        assert len(rt.events(kind="process_exited")) == 5

    def test_task_created_by_handler_is_interrupted(self):
        begun, ended = threading.Event(), []

        class Leaves(GenServer):
            def handle_cast(self, message, state):
                async def work():
                    begun.set()
                    try:
                        loop()
                    except BaseException as error:
                        ended.append(str(error))

                self.task = asyncio.get_running_loop().create_task(work())
                return NoReply(state)

        with Runtime(child(Leaves, name="it")) as rt:
            rt.cast("it", 1)
            begun.wait()
            rt.stop(timeout=0)
        assert len(ended) == 1

    def test_function_process_is_interrupted(self):
        begun = threading.Event()

        async def work():
            await receive()
            begun.set()
            loop()

        with Runtime(child(work, name="it")) as rt:
            rt.send("it", "begin")
            begun.wait()
            rt.stop(timeout=0)
        assert_story(rt, "work")

    def test_handler_gets_its_full_shutdown_timeout(self):
        begun, done = threading.Event(), []

        def work():
            time.sleep(0.3)
            done.append(True)

        with Runtime(app("terminate", work, begun, shutdown=5)):
            pass
        with Runtime(app("handle_cast", work, begun, shutdown="infinity")) as rt:
            rt.cast("it", 1)
            begun.wait()
        assert done == [True, True]

    def test_blocked_native_call_is_abandoned_and_reported(self, caplog, give_up_at_once):
        release, begun = threading.Event(), threading.Event()
        rt = Runtime(app("handle_call", release.wait, begun))
        rt.start()

        def ask():
            with pytest.raises(NoProcess):
                rt.call("it", 1, timeout=None)

        others = threading.Thread(target=ask)
        others.start()
        begun.wait()
        rt.stop(timeout=0)
        others.join()  # waiting callers are notified too
        assert_story(rt, "handle_call")
        assert rt.wait(1) == "killed"
        [warning] = [record for record in caplog.records if record.levelno == logging.WARNING]
        assert "'it' (Server.handle_call) blocks the event loop" in warning.getMessage()
        [left] = [thread for thread in threading.enumerate() if thread.name == "superlearner-runtime"]
        assert left.daemon
        assert Path(f"/proc/self/task/{left.native_id}/stat").read_text().rsplit(")", 1)[1].split()[0] == "S"
        assert_another_works()
        rt.start()  # also the same one, in a thread of its own
        rt.stop(timeout=0)
        exits = len(rt.events(kind="process_exited"))
        release.set()
        left.join()
        assert len(rt.events(kind="process_exited")) == exits

    @pytest.mark.slow
    def test_a_traced_program_survives_a_blocked_native_call(self):
        # In another process, because no timeout within it could end the failure.
        program = """
import sys, threading
from superlearner.otp import GenServer, Runtime

begun, release = threading.Event(), threading.Event()

class Waits(GenServer):
    def handle_cast(self, request, state):
        try:
            begun.set()
            release.wait()
        except BaseException as error:
            print(type(error).__name__)
            raise

threading.settrace(lambda *_: None)
sys.settrace(lambda *_: None)
rt = Runtime(Waits)
rt.start()
rt.cast("Waits", "go")
begun.wait()
rt.stop(timeout=0)
release.set()
for thread in threading.enumerate():
    if thread.name == "superlearner-runtime":
        thread.join()
"""
        output = subprocess.check_output([sys.executable, "-c", program], text=True, timeout=SOON)
        assert output == "Interrupted\n"


def _call_apart(rt):
    with pytest.raises(CallTimeout):
        rt.call("it", 1, timeout=0.01)


class TestStart:
    def test_start_timeout_applies_to_blocking_init(self):
        rt = Runtime(app("init", catch_everything), start_timeout=0.05)
        with pytest.raises(StartFailed, match=r"start timed out after 0\.05 s") as failed, rt:
            pass
        assert "Interrupted" in str(failed.value.__cause__)
        assert rt.tree().status == "exited"

    def test_start_timeout_applies_to_async_init(self, caplog, give_up_at_once):
        release = threading.Event()
        rt = Runtime(app("init", release.wait), start_timeout=0.05)
        with pytest.raises(StartFailed, match=r"start timed out after 0\.05 s"):
            rt.start()
        assert "'it' (Server.init)" in caplog.text
        release.set()
        [left] = [thread for thread in threading.enumerate() if thread.name == "superlearner-runtime"]
        left.join()

    def test_failed_start_is_reported_despite_blocking_terminate(self):
        blocks = child(Server, "terminate", catch_everything, threading.Event(), name="it", shutdown=0.05)
        rt = Runtime(supervisor([blocks, child(Fails)]))
        with pytest.raises(StartFailed, match="no money"):
            rt.start()
        assert rt.tree().status == "exited"

    def test_failed_start_is_reported_despite_waiting_terminate(self, caplog, give_up_at_once):
        release = threading.Event()
        blocks = child(Server, "terminate", release.wait, threading.Event(), name="it", shutdown=0.05)
        with pytest.raises(StartFailed, match=r"'it' \(Server.terminate\) does not return"):
            Runtime(supervisor([blocks, child(Fails)])).start()
        release.set()
        [left] = [thread for thread in threading.enumerate() if thread.name == "superlearner-runtime"]
        left.join()


def interrupt_when(begun):
    """Interrupt the main thread, as Ctrl-C does, when `begun` is set."""

    def interrupt():
        begun.wait()
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)

    thread = threading.Thread(target=interrupt)
    thread.start()
    return thread


class TestInterrupt:
    @pytest.mark.parametrize("work", [loop, catch_everything])
    def test_one_interrupt_during_call_stops_only_the_handler(self, work, monkeypatch):
        monkeypatch.setattr("superlearner.otp._runtime.loop_thread.INTERRUPT_TIME", 0.05)
        asked, begun = threading.Event(), threading.Event()

        class Silent(GenServer):
            def handle_call(self, request, sender, state):
                asked.set()
                return NoReply(state)

        def block():
            asked.wait()
            rt.cast("it", 1)

        blocks = child(Server, "handle_cast", work, begun, name="it")
        with Runtime(supervisor([child(Silent, name="silent"), blocks])) as rt:
            silent = rt.whereis("silent")
            threads = threading.Thread(target=block), interrupt_when(begun)
            threads[0].start()
            with pytest.raises(KeyboardInterrupt):
                rt.call("silent", 1, timeout=None)
            for thread in threads:
                thread.join()
            assert rt.call("it", 1) == "alive"  # its supervisor has restarted it
            assert rt.whereis("silent") == silent
            assert "Interrupted" in rt.events(kind="process_exited")[0].reason

    def test_one_interrupt_aborts_start(self):
        begun = threading.Event()
        rt = Runtime(app("init", catch_everything, begun))
        thread = interrupt_when(begun)
        with pytest.raises(KeyboardInterrupt):
            rt.start()
        thread.join()
        assert rt.tree().status == "exited"

    def test_one_interrupt_aborts_exit_from_the_block(self):
        begun = threading.Event()
        thread = interrupt_when(begun)
        with (
            pytest.raises(KeyboardInterrupt),
            Runtime(app("terminate", loop, begun, shutdown="infinity")) as rt,
        ):
            pass
        thread.join()
        assert_story(rt, "terminate")

    def test_one_interrupt_works_anywhere_in_the_block(self):
        begun = threading.Event()
        rt = Runtime(app("handle_cast", loop, begun, shutdown=100))

        def block():
            with rt:
                rt.cast("it", 1)
                begun.wait()
                raise KeyboardInterrupt

        with pytest.raises(KeyboardInterrupt):
            block()
        assert_story(rt, "handle_cast")

    def test_one_interrupt_aborts_endless_async_terminate(self):
        begun = threading.Event()

        class Never(GenServer):
            trap_exit = True

            async def terminate(self, reason, state):
                begun.set()
                await asyncio.Event().wait()

        thread = interrupt_when(begun)
        with pytest.raises(KeyboardInterrupt), Runtime(child(Never, name="it", shutdown="infinity")):
            pass
        thread.join()

    @pytest.mark.slow
    @pytest.mark.full
    def test_ctrl_c_returns_control_and_frees_the_cpu(self):
        program = """
import threading, time
from superlearner.otp import (
    GenServer, NoReply, Reply, Runtime, Stop, cast, child, receive, register, supervisor, unregister,
)

class Loops(GenServer):
    def handle_call(self, request, sender, state):
        print("begun", flush=True)
        while True:
            try:
                time.time()
            except BaseException:
                pass

try:
    with Runtime(Loops) as rt:
        rt.call("Loops", "go", timeout=None)
except KeyboardInterrupt:
    before = time.process_time()
    time.sleep(0.5)
    print(threading.active_count(), time.process_time() - before < 0.1)
"""
        with subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout.readline() == "begun\n"
            os.kill(process.pid, signal.SIGINT)
            assert process.stdout.readline() == "1 True\n"
        assert process.returncode == 0
