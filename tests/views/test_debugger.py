"""The protocol debugger without a browser: its text, its view, its buttons and its widget."""

import json
import random
import subprocess
import sys
from dataclasses import replace

import pytest

from superlearner.core.checking.protocol_trace import (
    Effect,
    Frame,
    ProtocolTrace,
    TracedMessage,
    TracedOperation,
    TracedViolation,
)
from superlearner.errors import InvalidSpec
from superlearner.otp import GenServer, cast, self_, send_after
from superlearner.testing import Network
from superlearner.views.debugger import display
from superlearner.views.debugger.controls import RunControls
from superlearner.views.debugger.model import label, view
from superlearner.views.debugger.plots import plots
from superlearner.views.debugger.saved import saved
from superlearner.views.debugger.steps import Steps
from superlearner.views.debugger.text import transcript

BEAT = TracedMessage("m", "alpha", "beta", "cast", "('beat', 'alpha')")


class Beating(GenServer):
    """Sends heartbeats, and counts them."""

    def init(self, me, peers):
        send_after(self_(), "tick", 0.1)
        return {"me": me, "peers": peers, "beats": 0}

    def handle_info(self, _tick, state):
        send_after(self_(), "tick", 0.1)
        cast(state["peers"][0], ("beat", state["me"]))
        return state

    def handle_cast(self, _beat, state):
        return state | {"beats": state["beats"] + 1}


def trace_of(*frames: Frame, **fields) -> ProtocolTrace:
    start = Frame("start", 0, variables={name: {"me": repr(name), "n": "0"} for name in ("alpha", "beta")})
    return ProtocolTrace(("alpha", "beta"), frames=[start, *frames], **fields)


def sending(*effects: Effect) -> Frame:
    return Frame("timer", 1, "alpha", sent=[BEAT], effects=[*effects, Effect("alpha", "send", "m")])


def receiving(n: int, message: str = "m") -> Frame:
    return Frame("deliver", 1, "beta", message, variables={"beta": {"me": "'beta'", "n": str(n)}})


def test_the_text_has_messages_effects_variables_and_the_violation():
    trace = trace_of(
        sending(Effect("alpha", "write", "7"), Effect("alpha", "print", "'alpha' beats")),
        Frame("duplicate", 1, message="m", sent=[replace(BEAT, id="copy", related="m")]),
        receiving(1),
        Frame("kill", 1, "alpha", variables={"alpha": None}),
        receiving(2, "copy"),
        operations=[TracedOperation("ann", "read()", 1, 3, "5"), TracedOperation("bob", "write(6)", 4)],
        violation=TracedViolation("once", "counted twice", "assert n < 2", ("beta",), 3, (0, 1)),
    )
    assert transcript(trace).splitlines() == [
        "Simulated run of alpha, beta: 5 steps.",
        "   1  A timer fires on alpha.",
        "        saves 7; prints 'alpha' beats; sends ('beat', alpha) → beta",
        "   2  The network duplicates ('beat', alpha) from alpha to beta.",
        "   3  beta receives ('beat', alpha) from alpha, sent in step 1.  n=1",
        "   4  alpha is killed.",
        "   5  beta receives ('beat', alpha) from alpha again, sent in step 1.  n=2",
        "Variables at the end:",
        "  alpha: down",
        "  beta: n=2",
        "✕ once (beta): counted twice",
        "  assert n < 2",
        "  See also step 3.",
        "  cannot be ordered: ann read() from step 1 to 3 → 5",
        "  cannot be ordered: bob write(6) from step 4 pending",
    ]
    assert transcript(trace, limit=1).splitlines()[1:6] == [
        "   …  step 1 omitted",
        "   2  The network duplicates ('beat', alpha) from alpha to beta.",
        "   3  beta receives ('beat', alpha) from alpha, sent in step 1.  n=1",
        "   4  alpha is killed.",
        "   5  beta receives ('beat', alpha) from alpha again, sent in step 1.  n=2",
    ]


@pytest.mark.parametrize("frames", [[], [Frame("deliver", 0, "beta", "unrecorded")]])
def test_an_incomplete_real_recording_is_shown_and_labelled(frames):
    trace = ProtocolTrace(("alpha", "beta"), frames=frames, real=True)
    assert transcript(trace).startswith("Real run")
    assert view(Steps(trace))["real"]


@pytest.mark.parametrize(
    ("text", "short"),
    [
        ("(3, 'alpha', 'vote?', (0, 0))", "vote?"),
        ("AppendEntries(term=3, leader='x')", "AppendEntries"),
        ("{'from': 'alpha', 'type': 'ping'}", "ping"),
        ("('alpha', (1, 'A1', 'V1'), 'prepared')", "prepared"),
        ("((1, 'alpha'), 18)", "((1,alpha),18)"),
        ("'a_very_long_name_of_a_message'", "a_very_long_n…"),
    ],
)
def test_an_arrow_is_labelled_with_the_users_own_word(text, short):
    assert label(text, ["alpha"]) == short


@pytest.mark.parametrize(
    ("second", "expected"),
    [
        ("1", "saves 1; sends 'ping' → beta, alpha"),
        ("2", "saves 1; sends 'ping' → beta; saves 2; sends 'ping' → alpha"),
    ],
)
def test_writes_and_messages_are_listed_in_their_order(second, expected):
    sent = [TracedMessage(target, "alpha", target, "cast", "'ping'") for target in ("beta", "alpha")]
    done = [("write", "1"), ("send", "beta"), ("write", second), ("send", "alpha")]
    frame = Frame("timer", 1, "alpha", sent=sent, effects=[Effect("alpha", *effect) for effect in done])
    assert expected in map(str.strip, transcript(trace_of(frame)).splitlines())


def test_a_restart_shows_what_was_forgotten():
    restart = Frame("restart", 2, "beta", variables={"beta": {"me": "'beta'", "n": "0"}})
    kill = Frame("kill", 2, "beta", variables={"beta": None})
    steps = view(Steps(trace_of(sending(), receiving(1), kill, restart)))["steps"]
    assert [step["changes"] for step in steps[3:]] == [{"beta": None}, {"beta": {"n": "0"}}]
    assert [step["notes"] for step in steps[3:]] == [["killed"], ["restarts", "n=0"]]


def test_a_request_is_named_and_an_exception_is_shortened_in_its_lane():
    request = Frame("request", 1, "ann", effects=[Effect("ann", "request", "buy('A1')")])
    failed = TracedOperation("ann", "buy('A1')", 1, 1, "superlearner.errors.CallTimeout: no reply: try again")
    shown = view(Steps(trace_of(request, clients=("ann",), operations=[failed])))
    assert shown["steps"][1]["text"] == "A request begins at ann: buy('A1')."
    assert shown["operations"][0]["result"] == "CallTimeout"


@pytest.mark.slow
def test_steady_heartbeats_fold_but_faults_and_short_runs_do_not():
    run = Network(Beating).run()
    run.sleep(0.5)
    assert view(Steps(run.trace))["folds"] == []
    run.sleep(2)
    run.kill("gamma")
    killed = len(run.steps)
    run.sleep(2)
    folded = {step for first, last in view(Steps(run.trace))["folds"] for step in range(first, last + 1)}
    assert len(folded) > 0.85 * len(run.steps)
    assert not folded & {1, killed, len(run.steps)}
    assert "repeat earlier ones" in transcript(run.trace)


@pytest.mark.slow
def test_25_members_are_summarised_and_charted():
    run = Network(Beating, nodes=25).run()
    run.sleep(0.15)
    assert view(Steps(run.trace))["summary"]
    assert "beats=0 on 23 of 25 (3 different values)" in transcript(run.trace)
    messages, disagreement = plots(run.trace)
    assert {series.label: series.y[-1] for series in messages.series} == {
        "sent": 25,
        "delivered": 25,
        "lost": 0,
    }
    assert [(series.label, series.y[0], series.y[-1]) for series in disagreement.series] == [("beats", 1, 3)]


def test_buttons_change_the_callers_run_and_can_be_undone():
    run = Network(Beating).run()
    controls, versions = RunControls(run), []
    for action, argument, step in [("timeout", "alpha", 0), ("sleep", 0.3, 1), ("kill", "beta", 1)]:
        versions.append(transcript(run.trace))
        remark = controls.act(action, [argument], step)
    assert ([step.kind for step in run.steps], remark[:22]) == (["timer", "kill"], "Branched after step 1.")
    controls.act("retry", [], 2)
    assert controls.run is not run
    controls.act("undo", [], 2)
    while versions:
        controls.act("undo", [], 0)
        assert (controls.run, transcript(run.trace)) == (run, versions.pop())


@pytest.mark.parametrize(("action", "argument"), [("deliver", "no such id"), ("restore", None)])
def test_a_refused_action_at_an_earlier_step_discards_nothing(action, argument):
    run = Network(Beating).run()
    run.sleep(0.3)
    before = run.steps
    with pytest.raises(InvalidSpec, match="nothing was done"):
        RunControls(run).act(action, [argument], 1)
    assert run.steps == before


def test_saved_html_escapes_text_and_is_bounded():
    page = saved(trace_of(sending(Effect("alpha", "print", "</script><img src=x>"))))
    assert (page.count("</script>"), "<img" in page, len(page) < 60_000) == (1, False, True)
    noise = random.Random(0)
    huge = trace_of(*(sending(Effect("alpha", "print", noise.randbytes(500).hex())) for _ in range(400)))
    assert "<script>" not in saved(huge)


@pytest.mark.slow
def test_outside_a_notebook_there_is_only_text_and_no_widget_library():
    trace = trace_of(sending())
    assert display.displayed(trace, "Failed.") == {"text/plain": f"Failed.\n\n{transcript(trace)}"}
    code = "import sys, superlearner.views.debugger.display; sys.exit('ipywidgets' in sys.modules)"
    subprocess.run([sys.executable, "-c", code], check=True)


@pytest.fixture
def widget_of(request):
    pytest.importorskip("anywidget")
    from superlearner.views.debugger.widget import DebuggerWidget

    def create(subject):
        widget = DebuggerWidget(subject)
        request.addfinalizer(widget.close)
        return widget

    return create


def test_the_widget_refuses_a_button_for_a_run_that_was_changed_elsewhere(widget_of):
    run = Network(Beating).run()
    (screen,) = widget_of(run).children
    replies = []
    screen.send = replies.append
    run.kill("alpha")
    for step in (0, 1, 2):
        screen._handle_custom_msg({"action": "kill", "arguments": ["beta"], "step": step}, [])
    assert [reply["error"][:19] for reply in replies] == ["The run was changed", "", "beta is down; nothi"]
    sent = [[step["kind"] for step in json.loads(part)["steps"]] for part in (screen.view, screen.tail)]
    assert sent == [["start"], ["kill", "kill"]]


def test_a_trace_is_read_only_and_closing_releases_every_part(widget_of):
    widget = widget_of(Network(Beating, nodes=25).run().trace)
    screen, chart = widget.children
    assert json.loads(screen.tail)["actions"] is None
    assert widget._repr_mimebundle_()["text/plain"] == widget.text()
    widget.close()
    assert [part.comm for part in (widget, widget.layout, screen, screen.layout, chart)] == [None] * 5


def test_a_network_with_requests_offers_them_and_only_its_faults():
    network = Network(Beating, faults=["lose_message"], requests={"alpha": ["beat"]})
    offers = RunControls(network.run()).offers()
    assert offers["requests"] == {"alpha": ["beat"]}
    assert offers["steps"] == ["deliver", "drop", "request"]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("requests", [["beat"], {"alpha": "beat"}, {"omega": ["beat"]}, {"alpha": [1]}])
def test_invalid_requests_are_refused(requests):
    with pytest.raises(InvalidSpec, match="requests= must"):
        Network(Beating, requests=requests)
