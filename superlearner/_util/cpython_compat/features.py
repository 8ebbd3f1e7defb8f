"""The private names of CPython that have a fallback. Where any other is missing, its use raises an error."""

from superlearner._util.cpython_compat.stdlib import FORK_SERVER
from superlearner._util.private_names import PrivateNames, names_of

INTERRUPTS = PrivateNames(
    "interrupting a wait for a reply",
    ("threading:Condition#_lock",),
    "an interrupt during a call may block its connection",
    is_guarantee=True,
)
DEADLOCKS = PrivateNames(
    "finding what a method waits for",
    (
        # The Python versions of tasks and futures, which some libraries put in place of those in C.
        *names_of("asyncio.tasks:", "_PyTask#_fut_waiter _GatheringFuture#_children"),
        *names_of("asyncio.futures:", "_PyFuture#_callbacks _chain_future#source"),
        *names_of("asyncio:", "TaskGroup#_tasks wait_for#timeout wait#fs shield#inner"),
        *names_of("concurrent.futures:Future#", "_condition _waiters _done_callbacks"),
        "concurrent.futures._base:_AllCompletedWaiter#stop_on_exception",
        *names_of("threading:", "Event#_cond Condition#_waiters"),
    ),
    "deadlocks between actors may go undetected",
    is_guarantee=True,
)
BACKGROUND_WORK = PrivateNames(
    "finding what a checkpoint leaves out",
    (
        *names_of("asyncio:", "BaseEventLoop#_scheduled BaseEventLoop#_ready Handle#_callback"),
        *names_of("asyncio:", "Lock#_locked Semaphore#_waiters Semaphore#_value Condition#_lock"),
        *names_of("asyncio:", "BoundedSemaphore#_bound_value Queue#_getters Queue#_putters"),
    ),
    "a sandbox may be saved without its pending callbacks and without a warning, or fail to save its locks and queues",
    is_guarantee=True,
)
WARM_FORK = PrivateNames(
    "forking the workers' fork server",
    (
        "multiprocessing.util:spawnv_passfds",
        "multiprocessing.forkserver:ensure_running",
        FORK_SERVER,
    ),
    "multiprocessing starts its fork server as a new interpreter",
)
SHORT_FOLDER = PrivateNames(
    "keeping socket paths short",
    ("multiprocessing.util:get_temp_dir",),
    "multiprocessing chooses the folder for its sockets",
)
FEATURES = (INTERRUPTS, DEADLOCKS, BACKGROUND_WORK, WARM_FORK, SHORT_FOLDER)
