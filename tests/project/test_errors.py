"""The message of every error, and that errors survive pickling."""

import inspect
import pickle
import re
from pathlib import Path

import pytest

import superlearner as sl
from superlearner import errors
from superlearner.errors import SuperlearnerError

#: Errors, each with its code, whether it is definite, its message and its advice.
ERRORS = [
    (errors.SuperlearnerError("What happened."), "error", True, "What happened.", ""),
    (errors.InvalidSpec("What happened."), "invalid_spec", True, "What happened.", ""),
    (
        errors.InvalidTransition("What happened."),
        "invalid_transition",
        True,
        "What happened.",
        "This is a bug in superlearner: please report it and include the event history above.",
    ),
    (
        errors.NoProcess("shop/countr", ("shop/counter",)),
        "no_process",
        True,
        "There is no process 'shop/countr'.",
        "Did you mean 'shop/counter'?",
    ),
    (
        errors.NoProcess("shop/countr"),
        "no_process",
        True,
        "There is no process 'shop/countr'.",
        "Check the names in tree() or processes().",
    ),
    (
        errors.ProcessNotFound("<alpha.shop.7>", "alpha", ("<alpha.shop.8>",)),
        "process_not_found",
        True,
        "There is no process '<alpha.shop.7>' on node 'alpha'; nothing was done.",
        "Did you mean '<alpha.shop.8>'?",
    ),
    (
        errors.CallTimeout("shop/countr", 2.5),
        "call_timeout",
        False,
        "'shop/countr' did not reply within 2.5 s.",
        "It may still take effect. If it is only slow, pass a longer timeout=; processes() shows its mailbox.",
    ),
    (
        errors.NoTrace("t3", ("t1", "t2")),
        "no_trace",
        True,
        "There is no trace 't3' (available: t1, t2).",
        "It was stopped, evicted by newer traces, or lost when its sandbox's OS process exited.",
    ),
    (
        errors.NoTrace("t3"),
        "no_trace",
        True,
        "There is no trace 't3' (available: none).",
        "It was stopped, evicted by newer traces, or lost when its sandbox's OS process exited.",
    ),
    (
        errors.TooManyTraces(3),
        "too_many_traces",
        True,
        "3 traces are already running here; no new trace was started.",
        "Stop one, or wait for one to finish.",
    ),
    (
        errors.NotEnded("shop/countr", 2.5, "no money"),
        "not_ended",
        False,
        "'shop/countr' is still alive 2.5 s after receiving an exit signal (no money).",
        (
            "It may still exit. A process that traps exits can ignore the signal, and 'normal' does not terminate "
            "other processes: use the reason 'kill' to force it."
        ),
    ),
    (
        errors.ProcessDied("no money", "shop/countr"),
        "process_died",
        False,
        "'shop/countr' died before replying: no money.",
        "The request may have partly taken effect; the supervisor decides what is restarted.",
    ),
    (
        errors.ProcessDied(("shutdown", ("failed_to_start_child", "counter", "no money"))),
        "process_died",
        False,
        "The process died before replying: its child 'counter' did not start: no money.",
        "The request may have partly taken effect; the supervisor decides what is restarted.",
    ),
    (
        errors.CallsItself("no money", "shop/countr"),
        "calls_itself",
        True,
        "'shop/countr' called itself and would deadlock.",
        "Call the function directly, or use cast() instead.",
    ),
    (
        errors.NotInProcess("What happened."),
        "not_in_process",
        True,
        "What happened.",
        (
            "Inside a process, use an `async def` handler to wait; outside, use the methods of your sandbox or "
            "runtime, e.g. box.call(name, request)."
        ),
    ),
    (
        errors.BadReturn("Counter.handle_cast", "7", "the new state"),
        "bad_return_value",
        True,
        "Counter.handle_cast returned 7: return the new state.",
        "",
    ),
    (
        errors.NameTaken("<alpha.shop.7>", "counter"),
        "name_taken",
        True,
        "The name 'counter' is already registered to <alpha.shop.7>.",
        "Choose another name, or stop its owner first.",
    ),
    (
        errors.StartFailed("no money", "counter"),
        "start_failed",
        True,
        "The start of 'counter' failed: no money.",
        "Fix the cause, then start it again.",
    ),
    (
        errors.StartFailed("no money"),
        "start_failed",
        True,
        "The start failed: no money.",
        "Fix the cause, then start it again.",
    ),
    (
        errors.AlreadyStarted("<alpha.shop.7>"),
        "already_started",
        True,
        "It is already running as <alpha.shop.7>.",
        "Use it, or terminate it first.",
    ),
    (
        errors.AlreadyPresent("counter"),
        "already_present",
        True,
        "The supervisor already has a child 'counter', which is not running.",
        "Use restart_child(), or delete_child() before starting another.",
    ),
    (
        errors.ChildRunning("counter"),
        "child_running",
        True,
        "The child 'counter' is running.",
        "Call terminate_child() first.",
    ),
    (
        errors.ChildNotFound("counter"),
        "child_not_found",
        True,
        "The supervisor has no child 'counter'.",
        "Use which_children() to list its children.",
    ),
    (
        errors.MaxChildren(3),
        "max_children",
        True,
        "The supervisor has reached its limit of 3 children.",
        "Terminate a child, or increase max_children.",
    ),
    (
        errors.NoSandbox("shpo", ("shop",)),
        "no_sandbox",
        True,
        "There is no sandbox 'shpo'.",
        "Did you mean 'shop'?",
    ),
    (
        errors.SandboxExists("shop", "alpha"),
        "sandbox_exists",
        True,
        "A sandbox 'shop' already exists on node 'alpha'; nothing was created.",
        (
            'Pass if_exists="reload" to keep its state and update its code, or if_exists="replace" to delete its state '
            "and start afresh. Or choose another id."
        ),
    ),
    (
        errors.SandboxExists("shop"),
        "sandbox_exists",
        True,
        "A sandbox 'shop' already exists; nothing was created.",
        (
            'Pass if_exists="reload" to keep its state and update its code, or if_exists="replace" to delete its state '
            "and start afresh. Or choose another id."
        ),
    ),
    (
        errors.StateLost("shop", "its state is lost: all its checkpoints are damaged"),
        "state_lost",
        True,
        "The durable sandbox 'shop' accepts no requests because its state is lost: all its checkpoints are damaged.",
        (
            "If a node with a replica is unreachable, wait until it rejoins; if the sandbox does not recover then, "
            "call cluster.sandbox(id).restart(). Otherwise call restore(epoch, seq) to accept an older, intact "
            "checkpoint, or reset() to start from scratch. "
            "To survive the loss of all workers, a cluster needs a state_dir on reliable storage."
        ),
    ),
    (
        errors.SandboxFailed("shop", "no money"),
        "sandbox_failed",
        True,
        "The sandbox 'shop' has failed and will not be restarted: no money.",
        "See cluster.story(id) for the cause; call restart() to try again.",
    ),
    (
        errors.SandboxDown("shop", "moving"),
        "sandbox_down",
        True,
        "The sandbox 'shop' currently has no OS process: it is moving.",
        "Nothing was done to it. Wait until info().status is 'running'.",
    ),
    (
        errors.NoGroup("tier"),
        "no_group",
        True,
        "There is no group 'tier'; nothing was changed.",
        "Use groups() to list them, or create_group() to create one.",
    ),
    (
        errors.NoEntity("carts['ann']"),
        "no_entity",
        True,
        "There is no entity carts['ann']; nothing was changed.",
        "Check the key; the operation list_keys finds keys by their prefix.",
    ),
    (
        errors.NoFault("f1"),
        "no_fault",
        True,
        "No fault 'f1' is active, so nothing was changed: it has ended or never existed.",
        "Use chaos.faults() to list the active faults.",
    ),
    (
        errors.NoAlert("a1", ("a2",)),
        "no_alert",
        True,
        "No alert 'a1' is active, so nothing was changed: it was resolved or never existed.",
        "Use alerts() to list them.",
    ),
    (
        errors.GroupExists("tier"),
        "group_exists",
        True,
        "A group 'tier' already exists; nothing was created.",
        "Choose another id, or destroy_group() the old one first.",
    ),
    (
        errors.GroupFailed("tier", "no money"),
        "group_failed",
        True,
        "The group 'tier' has failed and its members are down: no money.",
        "Call cluster.restart_group(id) to restart all its members.",
    ),
    (
        errors.UnknownNode("alhpa", ("alpha", "beta")),
        "unknown_node",
        True,
        "There is no node 'alhpa'; nothing was changed. There are: alpha, beta.",
        "Did you mean 'alpha'?",
    ),
    (
        errors.UnknownNode("alhpa"),
        "unknown_node",
        True,
        "There is no node 'alhpa'; nothing was changed.",
        "Use cluster.nodes() to list the nodes.",
    ),
    (
        errors.NodeDown("alhpa", ("alpha", "beta")),
        "node_down",
        True,
        "Node 'alhpa' is down; nothing was changed. There are: alpha, beta.",
        "Choose another node, or wait until cluster.nodes() shows that it is up.",
    ),
    (
        errors.NodeNotAvailable("alpha", "no money"),
        "node_not_available",
        True,
        "The node 'alpha' is not available: no money.",
        (
            "Nothing was done. Check cluster.nodes() to see when it is up; if it stays down, its sandboxes fail over."
        ),
    ),
    (
        errors.NoPlacement("shop", (("alpha", "full"), ("beta", "down"))),
        "no_placement",
        True,
        "No node can take the sandbox 'shop' (alpha: full; beta: down).",
        "Use explain_placement() to see the result for each node.",
    ),
    (
        errors.NoPlacement("shop"),
        "no_placement",
        True,
        "No node can take the sandbox 'shop' (the cluster has no node).",
        "Use explain_placement() to see the result for each node.",
    ),
    (
        errors.MissedEvents(3, 5),
        "missed_events",
        True,
        "Event 5 cannot be applied to the snapshot at event 3: events are missing, or it has no rows.",
        "Take a new snapshot with cluster.snapshot().",
    ),
    (
        errors.StaleEpoch("shop", 3, 4),
        "stale_epoch",
        True,
        "Epoch 3 of sandbox 'shop' is stale (now 4).",
        "Retry: the registry has the new owner.",
    ),
    (
        errors.StaleEpoch("shop"),
        "stale_epoch",
        True,
        "Epoch None of sandbox 'shop' is stale.",
        "Retry: the registry has the new owner.",
    ),
    (
        errors.NoConnection("shop/countr", "no money."),
        "no_connection",
        False,
        "The connection to 'shop/countr' was lost before it replied: no money.",
        (
            "It may have taken effect: check the state. Calls to durable actors, idempotent calls and calls with a "
            "request_id are retried."
        ),
    ),
    (
        errors.NoConnection("shop/countr"),
        "no_connection",
        False,
        "The connection to 'shop/countr' was lost before it replied.",
        (
            "It may have taken effect: check the state. Calls to durable actors, idempotent calls and calls with a "
            "request_id are retried."
        ),
    ),
    (
        errors.NoQuorum(1, 3),
        "no_quorum",
        True,
        "Only 1 of 3 nodes can be reached: no quorum.",
        (
            "Retry when more than half of the nodes are reachable. If a node will not return, call "
            "cluster.remove_node(name) so that it no longer counts."
        ),
    ),
    (
        errors.MoveFailed("shop", "no money", True),
        "move_failed",
        True,
        "The migration of sandbox 'shop' failed and was rolled back: no money.",
        "The sandbox is still running on its original node; see cluster.story(id) for each phase.",
    ),
    (
        errors.MoveFailed("shop", "no money", False),
        "move_failed",
        True,
        "The migration of sandbox 'shop' failed: no money.",
        "See info() for its current status and cluster.story(id) for each phase.",
    ),
    (
        errors.DrainFailed("alpha", "no money", True),
        "drain_failed",
        True,
        "Node 'alpha' could not be drained: no money.",
        "It keeps serving; see cluster.story(id) for why a sandbox could not be migrated.",
    ),
    (
        errors.DrainFailed("alpha", "no money", False),
        "drain_failed",
        True,
        "Node 'alpha' could not be drained: no money.",
        "Its sandboxes fail over to other nodes and resume from their latest checkpoints.",
    ),
    (
        errors.CheckpointFailed("shop", "no money"),
        "checkpoint_failed",
        True,
        "The checkpoint of sandbox 'shop' failed: no money.",
        "The last good checkpoint is kept.",
    ),
    (
        errors.NotDurable("shop/countr", "no money"),
        "not_durable",
        False,
        "The reply from 'shop/countr' is not durable: no money.",
        (
            "The request was executed, but its effect is lost if the sandbox restarts before a checkpoint "
            "succeeds. Until then, other calls fail too, including reads. Afterwards, a retry with the same "
            "request_id is safe. A new call, such as any call of an actor's method, may repeat the effect, so read the "
            "state first."
        ),
    ),
    (
        errors.UnsavedChange("Hall", "handle_call", "self.sold", "in the state", ("sold",)),
        "unsaved_change",
        False,
        (
            "Hall.handle_call() changed self.sold, which no checkpoint saves. Keep such data in the state. If it may "
            'be lost, as a cache may, write `__transient__ = ("sold",)` in the class Hall.'
        ),
        "",
    ),
    (
        errors.RequestIdTaken("r1", "shop/countr"),
        "request_id_taken",
        True,
        "The request id 'r1' was already used for another request to this sandbox; nothing was done.",
        (
            "The earlier request may have taken effect. If this was meant as its retry, check the state before you "
            "send it with a new id. Otherwise, use a unique id for each request."
        ),
    ),
    (
        errors.ClassMismatch("shop", "Sku"),
        "class_mismatch",
        True,
        "Sandbox 'shop' has another version of the class Sku; the call was not executed.",
        "If the sandbox has the newer version, update the calling program. Otherwise, reload the sandbox.",
    ),
    (
        errors.RequestExpired("r1", "counter"),
        "request_expired",
        False,
        (
            "The request 'r1' got no reply, and its retry came after the sandbox may have forgotten its id. "
            "It may have taken effect, so the retry was not executed."
        ),
        (
            "Check the state before you repeat it, even with the same id. To allow later retries, raise "
            "superlearner.request-ids.limit and superlearner.request-ids.age."
        ),
    ),
    (
        errors.Overloaded("shop/counter"),
        "overloaded",
        True,
        "'shop/counter' is overloaded: its queue is full.",
        "The request was not executed. Wait for earlier calls to finish, then retry.",
    ),
    (
        errors.MethodRaised("add", "KeyError: 'plum'"),
        "method_raised",
        False,
        "add() raised KeyError: 'plum'.",
        "The actor keeps running, with any changes that the method made. Check the arguments and its state.",
    ),
    (
        errors.ReplyEvicted("r1", "counter"),
        "reply_evicted",
        False,
        "The request 'r1' was executed earlier, but its reply is no longer stored; it was not executed again.",
        "Read the result with a new request. The settings superlearner.request-ids say how long replies are kept.",
    ),
    (
        errors.ReloadFailed("counter", "no money"),
        "reload_failed",
        True,
        "The reload failed at 'counter', and the code was not changed: no money.",
        "The application keeps running as before.",
    ),
    (
        errors.NotSerializable("the request", "no money"),
        "not_serializable",
        True,
        "Could not serialise the request: no money; nothing was done.",
        "Send plain values: numbers, strings, tuples, lists, dicts, dataclasses.",
    ),
    (
        errors.NotSerializable("the reply", "no money"),
        "not_serializable",
        False,
        "Could not serialise the reply: no money; the request was handled, and the new state is kept.",
        "Send plain values: numbers, strings, tuples, lists, dicts, dataclasses.",
    ),
    (
        errors.NotSerializable("the application", "no money"),
        "not_serializable",
        True,
        "Could not serialise the application: no money; nothing was done.",
        (
            "Create locks, sockets and open files in the sandbox: in a GenServer's init(), or in the __init__ of an "
            "actor's class."
        ),
    ),
    (
        errors.NotSerializable("the state", "no money"),
        "not_serializable",
        True,
        "Could not serialise the state: no money.",
        "The state in the sandbox is unchanged; keep locks, sockets and open files out of it.",
    ),
    (
        errors.MessageTooLarge("the request", 5242880, 1048576),
        "message_too_large",
        True,
        (
            "The request of 5.0 MiB exceeds the limit of 1.0 MiB (the setting superlearner.message-limit); nothing "
            "was done."
        ),
        "Write large data to a file and send its path, or send it in chunks.",
    ),
    (
        errors.MessageTooLarge("the reply", 5242880, 1048576),
        "message_too_large",
        False,
        (
            "The reply of 5.0 MiB exceeds the limit of 1.0 MiB (the setting superlearner.message-limit); the request "
            "was handled, and the new state is kept."
        ),
        "Write large data to a file and send its path, or send it in chunks.",
    ),
    (
        errors.ClusterNotFound("What happened."),
        "cluster_not_found",
        True,
        "What happened.",
        "Start one with `superlearner start`, or with superlearner.Cluster().",
    ),
    (
        errors.ClusterSilent("What happened."),
        "cluster_silent",
        True,
        "What happened.",
        "Try again. If it is the local cluster and it stays frozen, run `superlearner stop`.",
    ),
    (
        errors.ClusterClosed("What happened."),
        "cluster_closed",
        True,
        "What happened.",
        (
            "Reconnect with superlearner.connect() for the local cluster, or with superlearner.connect(client) or "
            "connect(address) for another one."
        ),
    ),
    (errors.Unsupported("What happened."), "unsupported", True, "What happened.", ""),
]


@pytest.mark.parametrize(
    ("error", "code", "definite", "message", "advice"), ERRORS, ids=[repr(row[0]) for row in ERRORS]
)
def test_an_error_says_what_happened_whether_it_took_effect_and_what_to_do(
    error: SuperlearnerError, code: str, definite: bool, message: str, advice: str
):
    assert (error.code, error.definite, error.what()) == (code, definite, message)
    assert str(error) == f"{message} {advice}".rstrip()


#: Python: a call, an argument, a member.
PYTHON = re.compile(r"\w\(|\w=\S|=,|\b(cluster|superlearner|chaos|uuid)\.\w")
#: What only a program in Python can cause, or fix.
BY_PROGRAMS = (errors.CallsItself, errors.NotInProcess, errors.NotSerializable)


def test_non_python_clients_get_advice_without_python():
    of_all = {repr(error): error.next_step() for error, *_ in ERRORS if not isinstance(error, BY_PROGRAMS)}
    assert {error: step for error, step in of_all.items() if PYTHON.search(step)} == {}


def test_instance_advice_overrides_class_advice_everywhere():
    error = errors.NoConnection("shop")
    assert "request_id" in error.next_step()
    error.advice = "Nothing was sent."
    assert error.next_step() == "Nothing was sent."
    assert errors.NoSandbox("shpo", ["shop"]).next_step() == "Did you mean 'shop'?"
    assert errors.ClusterSilent("It is silent.").next_step() == errors.ClusterSilent.advice


@pytest.mark.parametrize("error", [row[0] for row in ERRORS], ids=repr)
def test_an_error_survives_pickling_with_all_its_fields(error: SuperlearnerError):
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), copy.args, vars(copy), str(copy)) == (
        type(error),
        error.args,
        vars(error),
        str(error),
    )


@pytest.mark.parametrize("error", [row[0] for row in ERRORS], ids=repr)
def test_the_arguments_of_an_error_are_its_attributes_and_its_repr(error: SuperlearnerError):
    if not vars(error):
        return
    parameters = inspect.signature(type(error)).parameters
    given = dict(zip(parameters, error.args, strict=False))
    assert given.items() <= vars(error).items()
    assert repr(error) == f"{type(error).__name__}({', '.join(map(repr, error.args))})"


def test_every_error_class_has_an_example():
    every = {
        thing for thing in vars(errors).values() if inspect.isclass(thing) and issubclass(thing, Exception)
    }
    assert every - {errors.DurabilityWarning} == {type(row[0]) for row in ERRORS}


def test_notebook_traceback_hides_library_frames():
    def ask():
        did_it_run = errors.InvalidSpec("strategy='one' is not known.")
        raise did_it_run

    with pytest.raises(errors.InvalidSpec) as caught:
        ask()
    shown = "\n".join(caught.value._render_traceback_())
    assert "raise did_it_run" in shown
    assert shown.endswith("strategy='one' is not known.")
    with pytest.raises(errors.SuperlearnerError) as caught:
        sl.Cluster(nodes=0)
    shown = "\n".join(caught.value._render_traceback_())
    assert "sl.Cluster(nodes=0)" in shown
    assert str(Path(sl.__file__).parent) not in shown
