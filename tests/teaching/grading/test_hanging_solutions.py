"""A learner's code that never returns is reported after a few seconds, and stopped."""

import os
import signal
import subprocess
import sys
import textwrap
import threading
from pathlib import Path

import pytest

from superlearner.otp import GenServer, Reply, child, supervisor
from superlearner.teaching.content.shop import Session
from superlearner.teaching.definition.check import Exercise, Step
from superlearner.teaching.grading import trial as observing
from superlearner.teaching.grading.trial import observe, script_of
from superlearner.teaching.grading.verdicts import judge

ROOT = Path(__file__).parents[3]
SCRIPT = (
    Step("call", "counter", "increment", label="first"),
    Step("call", "counter", "value", label="second"),
)
EXERCISE = Exercise(
    "counter",
    "Count",
    passed=lambda _seen: (),
    praise="It counts.",
    script=SCRIPT,
    app=lambda given: given(),
)


class Loops(GenServer):
    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        while True:
            pass


class Waits(Loops):
    def handle_call(self, request, sender, state):
        threading.Event().wait()


class HoldsTheInterpreter(Loops):
    def handle_call(self, request, sender, state):
        return Reply(sum(range(10**15)), state)  # no other thread runs meanwhile, and no signal is handled


class NeverStarts(GenServer):
    def init(self):
        while True:
            pass


def counter(server):
    return lambda: supervisor([child(server, id="counter", name="counter")])


def never_made():
    while True:
        pass


@pytest.fixture
def short_patience(monkeypatch):
    monkeypatch.setattr(observing, "STEP_TIMEOUT", 0.5)


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.usefixtures("short_patience")
@pytest.mark.parametrize(
    ("app", "said"),
    [
        (counter(Loops), "'counter' did not answer 'increment' within 0.5 s"),
        (counter(Waits), "'counter' did not answer 'increment' within 0.5 s"),
        (counter(HoldsTheInterpreter), "'counter' did not answer 'increment' within 0.5 s"),
        (counter(NeverStarts), "It did not finish starting within 0.5 s"),
        (never_made, "Your code did not return within 0.5 s"),
    ],
    ids=["loop", "wait", "interpreter", "init", "function"],
)
def test_missing_reply_is_the_only_reported_mistake(app, said):
    verdict = judge(EXERCISE, observe(script_of(EXERCISE), app))
    assert verdict.outcome == "wrong", "nothing has crashed"
    assert verdict.message.startswith(said)


@pytest.mark.slow
@pytest.mark.usefixtures("short_patience")
def test_the_learners_own_process_is_named_when_another_one_waits_for_it():
    def script(trial):
        trial.start(
            supervisor([child(Session, name="ann"), child(trial.given, name="hall")]), start_timeout=30
        )
        trial.call("ann", "buy")

    said = observe(script, Loops).aborted
    assert said.startswith("'hall', your Loops, hangs: 'ann' did not answer 'buy' within 0.5 s.")


@pytest.mark.slow
@pytest.mark.full
def test_interrupt_stops_the_check(tmp_path):
    program = textwrap.dedent("""
        import sys
        from superlearner.otp import GenServer, child, supervisor
        from superlearner.teaching.grading.trial import observe

        class Loops(GenServer):
            def init(self, path):
                return path

            def handle_call(self, request, sender, path):
                with open(path, "w") as file:
                    file.write("called")
                while True:
                    pass

        def script(trial):
            trial.start(supervisor([child(Loops, sys.argv[1], id="counter", name="counter")]))
            trial.call("counter", "go")

        try:
            observe(script)
        except KeyboardInterrupt:
            print("the prompt is back")
    """)
    signalled = tmp_path / "called"
    os.mkfifo(signalled)
    command = [sys.executable, "-c", program, str(signalled)]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, text=True, env=os.environ | {"PYTHONPATH": str(ROOT)}
    ) as process:
        assert signalled.read_text("utf-8") == "called"
        process.send_signal(signal.SIGINT)
        assert process.communicate(timeout=30)[0] == "the prompt is back\n"
    assert process.returncode == 0
