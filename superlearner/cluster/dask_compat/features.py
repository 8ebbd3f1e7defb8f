"""The Dask internals that superlearner uses, grouped by purpose, and the check that they exist.

A feature with a `fallback` is optional. Without any other, `require` raises an error that names the tested versions.
"""

from pkgutil import resolve_name
from typing import Literal

from superlearner._util.cpython_compat import features as cpython
from superlearner._util.private_names import PrivateNames, lost_guarantees, names_of, warn_once
from superlearner.errors import Unsupported

#: The oldest and the newest tested release of ``distributed``.
TESTED = ("2026.3", "2027.1")
#: What a process does. Every process is a client; the daemon of a local cluster has all roles.
Role = Literal["client", "scheduler", "worker", "daemon"]


class Feature(PrivateNames):
    """Internal names of Dask that one part of superlearner depends on."""

    def require(self) -> None:
        """Raise `Unsupported` if a name is missing."""
        if not self.available:
            raise Unsupported(
                f"The installed Dask (distributed {resolve_name('distributed:__version__')}) lacks "
                f"{', '.join(self.missing())}, which superlearner needs for {self.purpose}; nothing was started. "
                f"Install a tested version of dask and distributed ({TESTED[0]} to {TESTED[1]}), or upgrade "
                "superlearner."
            )


HELPERS = Feature(
    "addresses and resource limits",
    (
        *names_of("distributed.comm.addressing:", "get_address_host_port parse_address parse_host_port"),
        *names_of("distributed.comm.registry:", "backends get_backend"),
        "distributed.diskutils:DIR_LOCK_EXT",
        "distributed.system:MEMORY_LIMIT",
        "dask.system:CPU_COUNT",
    ),
)
TRANSPORT = Feature(
    "its transport with fault injection",
    (
        *names_of("distributed.comm.tcp:", "MAX_BUFFER_SIZE BaseTCPBackend convert_stream_closed_error"),
        *names_of("distributed.comm.tcp:", "TLS TLSConnector TLSListener TCP.handshake_info"),
        *names_of(
            "distributed.comm.tcp:TCP#", "stream allow_offload _closed _write_buffer _total_write_index"
        ),
        *names_of("distributed.comm.tcp:TCPConnector#", "prefix comm_class"),
        *names_of("distributed.comm.tcp:TCPListener#", "prefix comm_class server_args tcp_server"),
        "distributed.comm.tcp:TCPListener._handle_stream",
    ),
)
FAST_FRAMES = Feature(
    "reading and writing small messages in one piece",
    (
        "distributed.comm.utils:from_frames",
        "distributed.protocol.serialize:msgpack_decode_default",
        *names_of("distributed.protocol.utils:", "host_array msgpack_opts unpack_frames"),
    ),
    "all messages take Dask's slower path",
)
QUIET_CLOSE = Feature(
    "closing a Dask client with its cluster",
    names_of("distributed:Client.", "_reconnect _close"),
    "a client that outlives its cluster tries to reconnect and logs errors",
)
STOP_SENDER = Feature(
    "stopping the sender of a closed Dask client",
    ("distributed:Client#scheduler_comm", *names_of("distributed.batched:BatchedSend.", "abort close")),
    "closing a client may log a timeout",
)
ACTOR_FUTURES = Feature(
    "waiting for the futures of actors with Dask's functions",
    (
        *names_of(
            "distributed.client:", "_wait DoneAndNotDoneFutures Client._gather as_completed._track_future"
        ),
        *names_of("distributed.client:as_completed#", "futures lock queue with_results thread_condition"),
        "distributed.client:as_completed.condition",
    ),
    "Dask's wait, gather and as_completed do not wait for the futures of actors",
    is_guarantee=True,
)
DASHBOARD_LINK = Feature(
    "formatting the dashboard link",
    ("distributed.utils:format_dashboard_link",),
    "the setting distributed.dashboard.link is ignored",
)
STREAM_FLUSH = Feature(
    "flushing Dask's batched streams",
    names_of("distributed.batched:BatchedSend#", "next_deadline waker"),
    "reports and orders wait for Dask's next batch",
)
SCHEDULER = Feature(
    "the control plane",
    (
        *names_of(
            "distributed:Scheduler#",
            "handlers stream_handlers stream_comms connection_args listeners preloads",
        ),
        *names_of("distributed:Scheduler#", "restart restart_workers events run_function idle_since"),
        *names_of("distributed:Scheduler.", "listen identity adaptive_target register_scheduler_plugin"),
    ),
)
RETIREMENT = Feature(
    "retiring workers that run sandboxes",
    (
        *names_of("distributed:Scheduler#", "retire_workers retire-workers- closing_gracefully"),
        *names_of("distributed:Scheduler.", "client_releases_keys workers_to_close"),
        "distributed:Worker#worker-close-gracefully-",
        "distributed.scheduler:WorkerState#actors",
    ),
)
JOBS = Feature(
    "finding the batch jobs of workers",
    (
        *names_of("distributed:SpecCluster.", "_instances plan"),
        *names_of(
            "distributed:SpecCluster#", "worker_spec new_spec group shutdown_scheduler _lock _adaptive"
        ),
        *names_of("distributed:Adaptive#", "_adapting log state minimum maximum"),
    ),
    "a job that hosts sandboxes may be cancelled, and without saving them",
    is_guarantee=True,
)
#: Checked only for a cluster of dask-jobqueue, which is no dependency.
JOBQUEUE = Feature(
    "recognising the workers of dask-jobqueue",
    names_of("dask_jobqueue.core:", "JobQueueCluster._dummy_job Job#worker_processes Job#job_id"),
    "a job with several or renamed workers may be cancelled without saving its sandboxes",
    is_guarantee=True,
)
SIGTERM = Feature(
    "closing a worker on SIGTERM",
    ("distributed._signals:wait_for_signals",),
    "a worker without a nanny may exit on SIGTERM without saving its sandboxes",
    is_guarantee=True,
)
WORKER_TTL = Feature(
    "reporting workers that Dask has timed out",
    ("distributed:Scheduler#worker-ttl-timed-out",),
    "no node_timed_out event is recorded",
)
WORKER = Feature(
    "the node agent",
    (
        *names_of(
            "distributed:Worker#", "handlers stream_handlers batched_stream connection_args listeners rpc"
        ),
        "distributed:Worker.batched_send",
        *names_of("distributed:Nanny#", "plugins run"),
    ),
)
TASK_INPUTS = Feature(
    "finding the classes that a task was given",
    (
        "distributed.worker:thread_state",
        *names_of("distributed:Worker#", "state data thread_id loop"),
        *names_of("distributed.worker_state_machine:WorkerState#", "tasks executing"),
        *names_of("distributed.worker_state_machine:TaskState.", "run_spec run_id dependencies annotations"),
    ),
    "actors' replies get the classes of a worker's latest task, which may be another program's",
)
TASK_SUBMITTERS = Feature(
    "finding the program that submitted a task",
    (
        *names_of("distributed:Scheduler#", "tasks client_comms"),
        *names_of(
            "distributed.scheduler:", "TaskState#who_wants TaskState#dependents ClientState#client_key"
        ),
    ),
    "replies to a task that was not given their class may get another program's copy of it",
)
TASK_RUNS = Feature(
    "following the runs of recorded tasks",
    (
        "distributed:Scheduler#tasks",
        *names_of("distributed.scheduler:", "TaskState#processing_on TaskState#run_id"),
    ),
    "a replay does not show that a task is lost with its node",
)
STEPS = Feature(
    "reading the results' sizes and the workers' resources for steps",
    (
        "distributed:Scheduler#tasks",
        *names_of("distributed.scheduler:", "TaskState#nbytes WorkerState#resources"),
    ),
    "an actor gets all results at once, and no alert reports a step that no worker can run",
)
WORKER_MEMORY = Feature(
    "reading a worker's memory limit",
    ("distributed:Worker#memory_manager", "distributed.worker_memory:WorkerMemoryManager#memory_limit"),
    "a node reports the memory of its machine",
)
WORKER_RESOURCES = Feature(
    "reading a worker's resources",
    ("distributed:Worker#state", "distributed.worker_state_machine:WorkerState#total_resources"),
    "a node offers only the resources in its labels",
)
SPANS = Feature(
    "forgetting the tasks of destroyed sandboxes",
    (
        *names_of("distributed:Scheduler#", "extensions task_groups computations"),
        *names_of("distributed.spans:", "Span#groups Span#collections Span.metadata"),
        *names_of("distributed.spans:SpansSchedulerExtension#", "spans ids"),
        "distributed.scheduler:Computation#groups",
    ),
    "the scheduler keeps a task group for each time that the last sandbox was destroyed",
)
DAEMON = Feature(
    "the local cluster",
    (
        *names_of("distributed:Scheduler#", "aliases http_server"),
        "distributed:Scheduler.start_http_server",
        "distributed.config:get_loop_factory",
        *names_of("distributed:Nanny.", "_on_worker_exit _on_worker_exit_sync"),
    ),
)
QUIET_SCHEDULER = Feature(
    "fewer heartbeats and timers",
    (
        "distributed:Scheduler.heartbeat_worker",
        *names_of("distributed:Scheduler#", "heartbeat-interval periodic_callbacks"),
    ),
    "an idle cluster uses more CPU",
)
SLEEP_GRACE = Feature(
    "a grace period for overdue workers",
    ("distributed:Scheduler.check_worker_ttl", *names_of("distributed:Scheduler#", "worker_ttl last_seen")),
    "the nodes of a local cluster may restart after the machine has slept",
)
FAST_NANNY = Feature(
    "starting workers sooner",
    ("distributed.nanny:WorkerProcess._init_msg_interval", *names_of("distributed:Nanny#", "rpc scheduler")),
    "nannies poll at Dask's interval and connect over TLS",
)
SHARED_IMPORTS = Feature(
    "choosing what the workers' fork server imports",
    (
        "distributed.utils:get_mp_context",
        *names_of("distributed.versions:", "get_versions optional_packages"),
    ),
    "workers start later and use more memory",
)

FEATURES: dict[Role, tuple[Feature, ...]] = {
    "client": (HELPERS, TRANSPORT, FAST_FRAMES, QUIET_CLOSE, STOP_SENDER, ACTOR_FUTURES, DASHBOARD_LINK),
    "scheduler": (
        SCHEDULER,
        RETIREMENT,
        JOBS,
        WORKER_TTL,
        STREAM_FLUSH,
        TASK_SUBMITTERS,
        TASK_RUNS,
        STEPS,
        SPANS,
    ),
    "worker": (WORKER, SIGTERM, WORKER_MEMORY, WORKER_RESOURCES, STREAM_FLUSH, TASK_INPUTS),
    "daemon": (DAEMON, QUIET_SCHEDULER, SLEEP_GRACE, FAST_NANNY, SHARED_IMPORTS),
}


def used_by(*roles: Role) -> list[Feature]:
    """Return the features of a client, and of a process with these roles."""
    every: tuple[Role, ...] = ("client", *roles)
    return list({feature.purpose: feature for role in every for feature in FEATURES[role]}.values())


def lost_by(*roles: Role) -> list[str]:
    """Describe the guarantees that this process lacks in these roles, because of its Dask or its Python."""
    return lost_guarantees([*used_by(*roles), *cpython.FEATURES])


def require(*roles: Role) -> None:
    """Raise `Unsupported` if a client, or a process with these roles, lacks a required feature; log each fallback."""
    for feature in used_by(*roles):
        if not feature.available and feature.fallback is None:
            feature.require()
    warn_once(lost_by(*roles))


def why_unsupported(role: Role) -> str | None:
    """Return the message that `require` would raise, for a check in another process; None if all is there."""
    try:
        require(role)
    except Unsupported as error:
        return str(error)
    return None
