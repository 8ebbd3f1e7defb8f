"""What every error says, and that it survives its way to the caller."""

from __future__ import annotations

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
        "This is a bug of superlearner: please report it with the story above.",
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
        "Look at the names in tree() or processes().",
    ),
    (
        errors.ProcessNotFound("<alpha.shop.7>", "alpha", ("<alpha.shop.8>",)),
        "process_not_found",
        True,
        "No process '<alpha.shop.7>' lives on node 'alpha'; nothing was done.",
        "Did you mean '<alpha.shop.8>'?",
    ),
    (
        errors.CallTimeout("shop/countr", 2.5),
        "call_timeout",
        False,
        "'shop/countr' did not answer within 2.5 s.",
        "It may still take effect. Give a longer timeout=, or look at the mailbox in processes().",
    ),
    (
        errors.NoTrace("t3", ("t1", "t2")),
        "no_trace",
        True,
        "There is no trace 't3' (there are: t1, t2).",
        "It was stopped, has made room for newer ones, or has ended with the OS process of its sandbox.",
    ),
    (
        errors.NoTrace("t3"),
        "no_trace",
        True,
        "There is no trace 't3' (there are: none).",
        "It was stopped, has made room for newer ones, or has ended with the OS process of its sandbox.",
    ),
    (
        errors.TooManyTraces(3),
        "too_many_traces",
        True,
        "3 traces are being taken here already; no other was begun.",
        "Stop one, or wait until one has ended.",
    ),
    (
        errors.NotEnded("shop/countr", 2.5, "no money"),
        "not_ended",
        False,
        "'shop/countr' still lives 2.5 s after it was told to end (no money).",
        (
            "It may still end. One that traps exits decides itself, and 'normal' ends nobody else: the reason"
            " 'kill' ends it surely."
        ),
    ),
    (
        errors.ProcessDied("no money", "shop/countr"),
        "process_died",
        False,
        "'shop/countr' died before it answered: no money.",
        "The request may have taken effect in part; its supervisor decides what is started again.",
    ),
    (
        errors.ProcessDied(("shutdown", ("failed_to_start_child", "counter", "no money"))),
        "process_died",
        False,
        "The process died before it answered: its child 'counter' did not start: no money.",
        "The request may have taken effect in part; its supervisor decides what is started again.",
    ),
    (
        errors.CallsItself("no money", "shop/countr"),
        "calls_itself",
        True,
        "'shop/countr' called itself and would wait for ever.",
        "Call a function of your own, or cast() to yourself.",
    ),
    (
        errors.NotInProcess("What happened."),
        "not_in_process",
        True,
        "What happened.",
        (
            "Inside a process write `async def` handlers to wait; outside use the runtime's methods, e.g. "
            "rt.call()."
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
        "The name 'counter' belongs to <alpha.shop.7>.",
        "Choose another name, or end its owner first.",
    ),
    (
        errors.StartFailed("no money", "counter"),
        "start_failed",
        True,
        "The start of 'counter' failed: no money.",
        "Mend what the reason names, then start it again.",
    ),
    (
        errors.StartFailed("no money"),
        "start_failed",
        True,
        "The start failed: no money.",
        "Mend what the reason names, then start it again.",
    ),
    (
        errors.AlreadyStarted("<alpha.shop.7>"),
        "already_started",
        True,
        "It runs already as <alpha.shop.7>.",
        "Use it, or terminate it first.",
    ),
    (
        errors.AlreadyPresent("counter"),
        "already_present",
        True,
        "The supervisor has a child 'counter' already; it is not running.",
        "Use restart_child(), or delete_child() before you start another.",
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
        "which_children() lists those it has.",
    ),
    (
        errors.MaxChildren(3),
        "max_children",
        True,
        "The supervisor has reached its 3 children.",
        "End a child, or give the supervisor a larger max_children.",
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
        "A sandbox 'shop' exists already on node 'alpha'; nothing was created.",
        "Choose another id, or destroy_sandbox() the old one first.",
    ),
    (
        errors.SandboxExists("shop"),
        "sandbox_exists",
        True,
        "A sandbox 'shop' exists already; nothing was created.",
        "Choose another id, or destroy_sandbox() the old one first.",
    ),
    (
        errors.StateLost("shop", "its state is lost: all its checkpoints are damaged"),
        "state_lost",
        True,
        "The durable sandbox 'shop' accepts no requests because its state is lost: all its checkpoints are damaged.",
        (
            "Call cluster.sandbox(id).reset() to start from scratch, or restore(epoch, seq) to accept an older "
            "checkpoint. To survive the loss of all workers, a cluster needs a state_dir on reliable storage."
        ),
    ),
    (
        errors.SandboxFailed("shop", "no money"),
        "sandbox_failed",
        True,
        "The sandbox 'shop' has failed and was given up: no money.",
        "cluster.story(id) tells how; restart() tries again.",
    ),
    (
        errors.SandboxDown("shop", "moving"),
        "sandbox_down",
        True,
        "The sandbox 'shop' has no OS process now: it is moving.",
        "Nothing was done to it. info().status tells when it runs.",
    ),
    (
        errors.NoGroup("tier"),
        "no_group",
        True,
        "There is no group 'tier'; nothing was changed.",
        "groups() lists those there are; create_group() makes one.",
    ),
    (
        errors.NoFault("f1"),
        "no_fault",
        True,
        "No fault 'f1' acts now, so nothing was changed: it has ended, or never was.",
        "chaos.faults() lists those that act.",
    ),
    (
        errors.NoAlert("a1", ("a2",)),
        "no_alert",
        True,
        "No alert 'a1' is active, so nothing was changed: it was resolved, or never was.",
        "alerts() lists them.",
    ),
    (
        errors.GroupExists("tier"),
        "group_exists",
        True,
        "A group 'tier' exists already; nothing was created.",
        "Choose another id, or destroy_group() the old one first.",
    ),
    (
        errors.GroupFailed("tier", "no money"),
        "group_failed",
        True,
        "The group 'tier' has failed and its members are down: no money.",
        "cluster.restart_group(id) starts all its members again.",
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
        "cluster.nodes() lists the nodes.",
    ),
    (
        errors.NodeDown("alhpa", ("alpha", "beta")),
        "node_down",
        True,
        "Node 'alhpa' is down; nothing was changed. There are: alpha, beta.",
        "Name another node, or wait until cluster.nodes() shows that it is up.",
    ),
    (
        errors.NodeNotAvailable("alpha", "no money"),
        "node_not_available",
        True,
        "The node 'alpha' is not available: no money.",
        (
            "Nothing was done. cluster.nodes() tells when it is up; its sandboxes go on elsewhere if it stays"
            " away."
        ),
    ),
    (
        errors.NoPlacement("shop", (("alpha", "full"), ("beta", "down"))),
        "no_placement",
        True,
        "No node can take the sandbox 'shop' (alpha: full; beta: down).",
        "explain_placement() shows the whole table.",
    ),
    (
        errors.NoPlacement("shop"),
        "no_placement",
        True,
        "No node can take the sandbox 'shop' (the cluster has no node).",
        "explain_placement() shows the whole table.",
    ),
    (
        errors.MissedEvents(3, 5),
        "missed_events",
        True,
        "Event 5 does not continue the picture after event 3, or has no rows.",
        "Take a new one: cluster.snapshot().",
    ),
    (
        errors.StaleEpoch("shop", 3, 4),
        "stale_epoch",
        True,
        "Epoch 3 of sandbox 'shop' is over (now 4).",
        "Ask again: the registry knows the new owner.",
    ),
    (
        errors.StaleEpoch("shop"),
        "stale_epoch",
        True,
        "Epoch None of sandbox 'shop' is over.",
        "Ask again: the registry knows the new owner.",
    ),
    (
        errors.NoConnection("shop/countr", "no money."),
        "no_connection",
        False,
        "The connection to 'shop/countr' was lost before it answered: no money.",
        (
            "It may have taken effect. Ask for the state. Calls of durable actors, and those that are idempotent or "
            "have a request_id, are sent again."
        ),
    ),
    (
        errors.NoConnection("shop/countr"),
        "no_connection",
        False,
        "The connection to 'shop/countr' was lost before it answered.",
        (
            "It may have taken effect. Ask for the state. Calls of durable actors, and those that are idempotent or "
            "have a request_id, are sent again."
        ),
    ),
    (
        errors.NoQuorum(1, 3),
        "no_quorum",
        True,
        "Only 1 of 3 nodes can be reached: no quorum.",
        "It works again when more than half of the nodes are back.",
    ),
    (
        errors.MoveFailed("shop", "no money", True),
        "move_failed",
        True,
        "The move of sandbox 'shop' failed and was rolled back: no money.",
        "The sandbox still runs where it was; cluster.story(id) tells each phase.",
    ),
    (
        errors.MoveFailed("shop", "no money", False),
        "move_failed",
        True,
        "The move of sandbox 'shop' failed: no money.",
        "info() shows what has become of it; cluster.story(id) tells each phase.",
    ),
    (
        errors.DrainFailed("alpha", "no money", True),
        "drain_failed",
        True,
        "Node 'alpha' could not be drained: no money.",
        "It goes on serving; cluster.story(id) tells why a sandbox could not be moved.",
    ),
    (
        errors.DrainFailed("alpha", "no money", False),
        "drain_failed",
        True,
        "Node 'alpha' could not be drained: no money.",
        "Its sandboxes go on elsewhere, from their newest checkpoints.",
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
        "The answer of 'shop/countr' is not durable: no money.",
        (
            "It was carried out, and is lost if its sandbox's node is lost before the next checkpoint. Ask "
            "for the state, or repeat the call with the same request_id, if it had one."
        ),
    ),
    (
        errors.RequestIdTaken("r1", "shop/countr"),
        "request_id_taken",
        True,
        "The request id 'r1' is that of another request to this sandbox; nothing was done.",
        (
            "Give each request an id of its own, such as str(uuid.uuid4()), and repeat it only with the same "
            "request."
        ),
    ),
    (
        errors.ReloadFailed("counter", "no money"),
        "reload_failed",
        True,
        "The reload failed at 'counter' and was rolled back: no money.",
        "The application runs on as before.",
    ),
    (
        errors.NotSerializable("the request", "no money"),
        "not_serializable",
        True,
        "Could not serialise the request: no money; nothing was done.",
        "Send plain values: numbers, texts, tuples, lists, dicts, dataclasses.",
    ),
    (
        errors.NotSerializable("the reply", "no money"),
        "not_serializable",
        False,
        "Could not serialise the reply: no money; the request was handled, and the new state is kept.",
        "Send plain values: numbers, texts, tuples, lists, dicts, dataclasses.",
    ),
    (
        errors.NotSerializable("the application", "no money"),
        "not_serializable",
        True,
        "Could not serialise the application: no money; nothing was done.",
        (
            "Make locks, sockets and open files in the sandbox: in a GenServer's init(), or in the __init__ of an "
            "actor's class."
        ),
    ),
    (
        errors.NotSerializable("the state", "no money"),
        "not_serializable",
        True,
        "Could not serialise the state: no money.",
        "It stays as it is in the sandbox; keep locks, sockets and open files out of states.",
    ),
    (
        errors.MessageTooLarge("the request", 5242880, 1048576),
        "message_too_large",
        True,
        (
            "The request of 5.0 MiB is above the limit of 1.0 MiB (the setting superlearner.message-limit); "
            "nothing was done."
        ),
        "Put large data into a file and send its path, or send it in parts.",
    ),
    (
        errors.MessageTooLarge("the reply", 5242880, 1048576),
        "message_too_large",
        False,
        (
            "The reply of 5.0 MiB is above the limit of 1.0 MiB (the setting superlearner.message-limit); the"
            " request was handled, and the new state is kept."
        ),
        "Put large data into a file and send its path, or send it in parts.",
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
        "Try again, or end it with `superlearner stop`.",
    ),
    (
        errors.ClusterClosed("What happened."),
        "cluster_closed",
        True,
        "What happened.",
        (
            "Connect again: with superlearner.connect() to the local cluster, with superlearner.connect(client) or "
            "connect(address) to another one."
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
#: What only a program in Python can cause, or mend.
BY_PROGRAMS = (errors.CallsItself, errors.NotInProcess, errors.NotSerializable)


def test_readers_without_python_get_advice_that_needs_none():
    of_all = {repr(error): error.next_step() for error, *_ in ERRORS if not isinstance(error, BY_PROGRAMS)}
    assert {error: step for error, step in of_all.items() if PYTHON.search(step)} == {}


def test_advice_for_one_case_replaces_that_of_the_class_for_every_reader():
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


def test_no_error_is_missing_here():
    every = {
        thing for thing in vars(errors).values() if inspect.isclass(thing) and issubclass(thing, Exception)
    }
    assert every - {errors.DurabilityWarning} == {type(row[0]) for row in ERRORS}


def test_a_notebook_shows_the_own_lines_and_the_message_without_those_of_the_package():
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
    assert str(Path(errors.__file__).parent) not in shown
