"""Each private name of CPython that superlearner uses behaves as expected, and no other one is used."""

import _imp
import abc
import ast
import asyncio
import dataclasses
import importlib
import inspect
import pickle
import pkgutil
import re
import signal
import subprocess
import sys
import tempfile
import threading
from concurrent.futures import Future, ThreadPoolExecutor, as_completed, wait
from contextlib import closing
from multiprocessing import forkserver
from pathlib import Path
from types import SimpleNamespace

import pytest

import superlearner
from superlearner._util.cpython_compat import async_locks, event_loops, stdlib, waiting
from superlearner.pickling.conversion.running_work import awaited_frames
from tests.support.cluster.power_cut import wait_until

PACKAGE = Path(superlearner.__file__).parent


@pytest.fixture
def loop():
    with closing(asyncio.new_event_loop()) as loop:
        yield loop


async def current():
    return asyncio.get_running_loop(), asyncio.current_task()


# -- Waiting


@pytest.mark.parametrize("timeout", [None, 600])
def test_a_tasks_wait_is_followed_through_asyncios_functions(timeout):
    future = Future()

    async def waiter():
        wrapped = asyncio.gather(asyncio.shield(asyncio.wrap_future(future)))
        async with asyncio.TaskGroup() as group:
            group.create_task(asyncio.wait_for(asyncio.wait([wrapped]), timeout))

    async def main():
        task = asyncio.create_task(waiter())
        for _ in range(5):
            await asyncio.sleep(0)
        found = dict(waiting.awaited_by_task(task, awaited_frames))
        future.set_result(None)
        await task
        return found

    assert asyncio.run(main())[future] == (timeout is None)


@pytest.mark.parametrize(
    ("block", "needed"),
    [
        (lambda futures: futures[0].result(), [True]),
        (lambda futures: futures[0].result(600), [False]),
        (wait, [True, True]),
        (lambda futures: next(as_completed(futures)), [False, False]),
    ],
)
def test_the_futures_that_block_a_thread_are_found(block, needed):
    futures = [Future(), Future()]
    futures[0].add_done_callback(id)
    assert (waiting.blocks_a_thread(futures[0]), waiting.done_callbacks(futures[0])) == (False, [id])
    thread = threading.Thread(target=block, args=[futures])

    def found():
        return [
            one.is_needed for one in waiting.awaited_by_thread(sys._current_frames()[thread.ident], futures)
        ]

    thread.start()
    try:
        wait_until(lambda: found() == needed and waiting.blocks_a_thread(futures[0]))
    finally:
        for future in futures:
            future.set_result(None)
        thread.join()


# -- asyncio


def test_running_loop_can_be_set_and_read(loop):
    assert event_loops.running_loop() is None
    event_loops.set_running_loop(loop)
    try:
        assert event_loops.running_loop() is asyncio.get_running_loop() is loop
    finally:
        event_loops.set_running_loop(None)


@pytest.mark.parametrize("caller", ["task", "callback"])
def test_another_loop_runs_tasks_within_a_running_one(loop, caller):
    seen = []

    def nest():
        task = asyncio.current_task()
        outer = event_loops.switch_loop(None)
        seen.append(loop.run_until_complete(current())[0])
        with event_loops.switched_loop(loop), event_loops.switched_loop(loop):
            seen.append(asyncio.current_task())
        event_loops.switch_loop(*outer)
        seen.append(asyncio.current_task() is task)

    async def main():
        if caller == "task":
            nest()
        else:
            asyncio.get_running_loop().call_soon(nest)
        await asyncio.sleep(0)

    asyncio.run(main())
    assert seen == [loop, None, True]


def test_block_runs_as_in_a_new_thread(loop):
    asyncio.set_event_loop(loop)
    try:
        with event_loops.as_new_thread():
            with pytest.raises(RuntimeError, match="no current event loop"):
                asyncio.get_event_loop()
            asyncio.run(current())
        assert asyncio.get_event_loop() is loop
    finally:
        asyncio.set_event_loop(None)


@pytest.mark.parametrize("is_allowed", [True, False])
def test_abandoned_task_is_not_reported(loop, is_allowed):
    reports = []
    loop.set_exception_handler(lambda _, context: reports.append(context["message"]))
    task = loop.create_task(current())
    if is_allowed:
        event_loops.allow_abandoning(task)
    task.get_coro().close()
    loop.close()
    del task
    assert len(reports) == (0 if is_allowed else 1)


def test_callback_code_runs_the_steps_of_tasks():
    async def caller():
        return sys._getframe(1).f_code

    with closing(asyncio.SelectorEventLoop()) as loop:
        assert loop.run_until_complete(caller()) is event_loops.CALLBACK_CODE


def test_scheduled_callbacks_are_listed():
    async def names():
        sleep = asyncio.create_task(asyncio.sleep(60))
        await asyncio.sleep(0)
        loop.call_soon(int)
        found = [event_loops.callback_of(one).__name__ for one in event_loops.scheduled_handles(loop)]
        assert list(map(event_loops.callback_of, event_loops.ready_handles(loop))) == [int]
        sleep.cancel()
        await asyncio.wait([sleep])
        return found

    with closing(asyncio.SelectorEventLoop()) as loop:
        assert loop.run_until_complete(names()) == [event_loops.SLEEP_CALLBACK, "int"]


@pytest.mark.parametrize("kind", [asyncio.Lock, asyncio.Semaphore, asyncio.BoundedSemaphore])
def test_a_released_lock_has_the_state_of_a_new_one(kind):
    async def main():
        lock = kind()
        async with lock:
            waiter = asyncio.create_task(lock.acquire())
            await asyncio.sleep(0)
            assert async_locks.state_after_release(lock, 0) != vars(kind())
            states = [async_locks.state_after_release(lock, 1)]
        states.append(async_locks.state_after_release(lock, 0))  # the waiter has yet to take it
        await waiter
        # A host in this process may have made it count its holds.
        assert [{name: state[name] for name in state if name[0] == "_"} for state in states] == [
            vars(kind())
        ] * 2

    asyncio.run(main())


def test_a_condition_without_waiters_has_the_state_of_a_new_one():
    async def main():
        lock = asyncio.Lock()
        condition = asyncio.Condition(lock)
        await lock.acquire()
        waiter = asyncio.create_task(condition.wait())
        await asyncio.sleep(0)
        assert async_locks.state_without_waiters(condition) == vars(asyncio.Condition(lock))
        waiter.cancel()

    asyncio.run(main())


@pytest.mark.parametrize("method", ["wait", "get", "put"])
def test_unbound_primitive_works_on_another_loop(method):
    primitive = asyncio.Event() if method == "wait" else asyncio.Queue(1)
    arguments = ["item"] if method == "put" else []
    if arguments:
        primitive.put_nowait("first")

    async def copy_while_waiting(original):
        waiter = asyncio.create_task(getattr(original, method)(*arguments))
        await asyncio.sleep(0)
        assert not waiter.done()
        copy = object.__new__(type(original))
        vars(copy).update(pickle.loads(pickle.dumps(event_loops.unbound_state(original))))
        return copy

    for _ in range(2):
        primitive = asyncio.run(copy_while_waiting(primitive))


# -- The rest of the standard library


def test_signal_handler_can_be_set_and_read():
    received = []
    before = stdlib.set_signal_handler(signal.SIGUSR1, lambda number, _: received.append(number))
    try:
        signal.raise_signal(signal.SIGUSR1)
        assert stdlib.get_signal_handler(signal.SIGUSR1) is signal.getsignal(signal.SIGUSR1)
    finally:
        stdlib.set_signal_handler(signal.SIGUSR1, before)
    assert received == [signal.SIGUSR1]


def test_result_of_a_future_can_be_replaced():
    future = Future()
    future.set_result(1)
    with stdlib.lock_of(future):
        stdlib.replace_result(future, stdlib.result_of(future) + 1)
    assert future.result() == 2


def test_state_and_exception_of_a_future_are_read_without_its_lock():
    pending, running, cancelled, failed = futures = [Future() for _ in range(4)]
    running.set_running_or_notify_cancel()
    cancelled.cancel()
    failed.set_exception(error := ValueError())
    for future in futures:
        state = stdlib.state_of(future)
        assert (state in stdlib.DONE_STATES) == future.done()
        assert (state in stdlib.CANCELLED_STATES) == future.cancelled()
        assert (state == stdlib.RUNNING_STATE) == future.running()
    assert (stdlib.exception_of(pending), stdlib.exception_of(failed)) == (None, error)


def test_condition_of_a_future_is_notified_when_it_is_done():
    future = Future()
    with stdlib.condition_of(future):
        threading.Thread(target=future.cancel).start()
        assert stdlib.condition_of(future).wait(60)
    assert future.cancelled()


def test_a_condition_has_its_lock_and_that_knows_its_owner():
    lock = threading.RLock()
    assert stdlib.lock_behind(threading.Condition(lock)) is lock
    assert not stdlib.is_owned(lock)
    with lock, ThreadPoolExecutor(1) as other:
        assert stdlib.is_owned(lock)
        assert not other.submit(stdlib.is_owned, lock).result()


def test_setting_an_event_releases_its_waiters():
    event = threading.Event()
    waiter = threading.Lock()
    waiter.acquire()
    lock, waiters = stdlib.lock_and_waiters_of(event)
    with lock:
        waiters.append(waiter)
    event.set()
    assert not waiter.locked()


def test_wakeup_of_a_loop_can_be_replaced(loop):
    sent = []
    event_loops.replace_wakeup(loop, lambda pipe: sent.append(pipe.send(b"\0")))
    loop.call_soon_threadsafe(int)
    assert sent == [1]


def test_result_of_an_asyncio_future_is_read_without_waiting(loop):
    future = loop.create_future()
    assert stdlib.result_of(future) is None
    future.set_result(1)
    assert stdlib.result_of(future) == 1


@pytest.mark.parametrize("wait_for", [wait, as_completed])
def test_waiting_for_a_future_can_be_replaced(wait_for):
    def finish(is_ready, timeout):
        future.set_result((is_ready(), timeout))
        return is_ready()

    future = Future()
    stdlib.replace_waiting(future, finish)
    list(wait_for([future]))
    assert future.result(0) == (False, None)


def test_signal_ends_the_main_threads_wait_on_a_condition():
    condition = threading.Condition()

    def send():
        with condition:  # it is free once the main thread waits
            stdlib.signal_main_thread(signal.SIGINT)

    sender = threading.Thread(target=send)
    with condition:
        sender.start()
        with pytest.raises(KeyboardInterrupt):
            condition.wait()
    sender.join()


def test_the_function_of_a_thread_is_found():
    assert stdlib.thread_target(threading.Thread(target=print)) is print


def test_threads_of_a_pool_are_listed():
    with ThreadPoolExecutor() as pool:
        thread = pool.submit(threading.current_thread).result()
        assert stdlib.pool_threads(pool) == [thread]


def test_reset_frees_the_lock_of_the_fork_server(monkeypatch):
    server = forkserver.ensure_running.__self__
    assert pkgutil.resolve_name(stdlib.FORK_SERVER) is server
    monkeypatch.setattr(server, "__dict__", dict(vars(server)))
    with server._lock:
        stdlib.reset_fork_server()
        assert not server._lock.locked()


def test_fork_server_is_replaced_once_its_socket_is_deleted():
    program = """
import multiprocessing, os
from multiprocessing import forkserver
from superlearner._util.cpython_compat import stdlib

def server():
    stdlib.forget_unreachable_fork_server()
    with multiprocessing.get_context("forkserver").Pool(1) as pool:
        return pool.apply(os.getppid)

first = server()
assert server() == first
os.unlink(forkserver._forkserver._forkserver_address)
assert server() != first
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=60)


def test_temporary_directory_owns_its_files_until_cleanup():
    directory = tempfile.TemporaryDirectory()
    with directory:
        assert stdlib.owns_files(directory)
    assert not stdlib.owns_files(directory)


def test_registered_subclasses_are_listed():
    base = abc.ABCMeta("Base", (), {})
    base.register(int)
    assert issubclass(bool, base)  # only cached
    assert stdlib.registered_subclasses(base) == [int]


def test_abstract_base_class_keeps_its_state_in_one_attribute():
    added = vars(abc.ABCMeta("Base", (), {})).keys() - vars(type("Base", (), {})).keys()
    assert added == {stdlib.ABC_STATE, "__abstractmethods__"}


def test_only_import_machinery_is_between_an_import_and_a_finder(monkeypatch):
    importers = []

    def find_spec(*_):
        frame = sys._getframe(1)
        while frame.f_code.co_filename == stdlib.IMPORT_MACHINERY:
            frame = frame.f_back
        importers.append(frame.f_code)

    monkeypatch.setattr(sys, "meta_path", [SimpleNamespace(find_spec=find_spec), *sys.meta_path])
    with pytest.raises(ModuleNotFoundError):
        __import__("no_such_module")
    assert importers[0] is sys._getframe().f_code


def test_dataclass_describes_itself():
    @dataclasses.dataclass(frozen=True)
    class Order:
        seats: list = dataclasses.field(default_factory=list)

    assert getattr(Order, stdlib.DATACLASS_OPTIONS).frozen
    assert getattr(Order, stdlib.DATACLASS_FIELDS) == {"seats": dataclasses.fields(Order)[0]}
    assert inspect.signature(Order).parameters["seats"].default is stdlib.factory_placeholder()
    generated = {name for name in vars(Order) if name.startswith(stdlib.DATACLASS_PREFIX)}
    assert generated == {stdlib.DATACLASS_OPTIONS, stdlib.DATACLASS_FIELDS}


# -- The boundary

PRIVATE = re.compile(r"\b(?:_[A-Za-z]\w*|__dataclass_\w+)")
#: These are in Python's documentation, despite their underscore.
DOCUMENTED = {
    "_asdict",
    "_current_frames",
    "_exit",
    "_field_defaults",
    "_fields",
    "_getframe",
    "_missing_",
    "_name_",
    "_replace",
    "_thread",
    "_value_",
}
#: Attributes of our own classes, Tornado's or a comm's, that are used in another module and have a namesake in CPython.
NAMESAKES = {
    "_address", "_args", "_finished", "_init", "_lock", "_loop", "_msg_callback", "_name", "_run", "_session",
    "_start", "_stop", "_tasks", "_time", "_transport",
}  # fmt: skip
#: The modules whose objects superlearner handles. Their private attributes are recognized by name.
HANDLED = (
    "abc",
    "asyncio",
    "concurrent.futures",
    "dataclasses",
    "enum",
    "queue",
    "ssl",
    "tempfile",
    "threading",
    "weakref",
)


def private_attributes():
    names = set()
    for module in map(importlib.import_module, HANDLED):
        file = Path(module.__file__)
        for one in file.parent.glob("*.py") if file.stem == "__init__" else [file]:
            names.update(PRIVATE.findall(one.read_text(encoding="utf-8")))
    return names


def defined_names(nodes):
    for node in nodes:
        match node:
            case (
                ast.FunctionDef(name)
                | ast.AsyncFunctionDef(name)
                | ast.ClassDef(name)
                | ast.Name(name, ast.Store())
                | ast.Attribute(ast.Name("self"), name, ast.Store())
            ):
                yield name


def private_uses(nodes, attributes):
    """Return the private names that are reached through a standard module, or are among `attributes`."""
    imported = set()
    used = []
    for node in nodes:
        for alias in node.names if isinstance(node, ast.Import | ast.ImportFrom) else ():
            path = f"{node.module}.{alias.name}" if isinstance(node, ast.ImportFrom) else alias.name
            if path.partition(".")[0] in sys.stdlib_module_names:
                imported.add(alias.asname or alias.name.partition(".")[0])
                used += path.split(".")
    for node in nodes:
        match node:
            case ast.Attribute(owner, name) | ast.Call(
                ast.Name("getattr" | "hasattr" | "setattr"), [owner, ast.Constant(name), *_]
            ):
                while isinstance(owner, ast.Attribute):
                    owner = owner.value
                if name in attributes or getattr(owner, "id", None) in imported:
                    used.append(name)
    return set(filter(PRIVATE.fullmatch, used)) - DOCUMENTED


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "source",
    [
        "import _signal",
        "from asyncio import _enter_task",
        "import asyncio; asyncio.Handle._run",
        "from asyncio import tasks; getattr(tasks, '_swap_current_task', None)",
        "task._log_destroy_pending = False",
    ],
)
def test_private_use_is_found(source):
    assert len(private_uses(list(ast.walk(ast.parse(source))), private_attributes())) == 1


def test_the_import_lock_is_released_however_often_it_was_acquired():
    _imp.acquire_lock()
    _imp.acquire_lock()
    stdlib.release_import_lock()
    with pytest.raises(RuntimeError, match="not holding"):
        _imp.release_lock()


def test_base_executable_is_outside_the_virtual_environment():
    program = "import sys; print(sys.prefix == sys.base_prefix)"
    assert subprocess.check_output([stdlib.BASE_EXECUTABLE, "-c", program], text=True) == "True\n"


@pytest.mark.slow
def test_no_other_code_uses_a_private_name():
    """The search is by name, so it misses a name in a string, and one that its module also assigns."""
    attributes = private_attributes() - NAMESAKES
    uses = {}
    for file in [*PACKAGE.rglob("*.py"), *PACKAGE.parent.glob("lessons/*/*.py")]:
        if file.parent.name != "cpython_compat":
            nodes = list(ast.walk(ast.parse(file.read_bytes())))
            foreign = attributes.difference(defined_names(nodes))
            # Dask's objects have private attributes of the same names.
            uses[str(file)] = private_uses(nodes, () if file.parent.name == "dask_compat" else foreign)
    assert {file: names for file, names in uses.items() if names} == {}


@pytest.mark.parametrize("module", [async_locks, event_loops, stdlib])
def test_each_wrapper_is_tested(module):
    wrappers = re.findall(
        r"^(?:def )?([a-z_]+|[A-Z_]+)(?:\(|: | = )", inspect.getsource(module), re.MULTILINE
    )
    tested = re.findall(
        r"\b(?:async_locks|event_loops|stdlib)\.(\w+)", Path(__file__).read_text(encoding="utf-8")
    )
    assert wrappers
    assert set(wrappers) <= set(tested)
