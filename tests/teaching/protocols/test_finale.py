"""Predictions about a simulated protocol, and its finale on a real cluster."""

import subprocess
import sys

import pytest

import superlearner as sl
from superlearner.sandbox.payloads.payload import dumps
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.questions import Questions
from superlearner.testing import VirtualCluster

TEXT = """\
---
jupytext:
  text_representation:
    extension: .md
    format_name: myst
---
# A price

```{code-cell} ipython3
:tags: [exercise-price]

from superlearner.otp import GenServer, Reply

class Price(GenServer):
    def init(self, me, peers, disk):
        return disk

    def handle_call(self, request, sender, disk):
        ### BEGIN SOLUTION
        disk.save((disk.load() or set()) | {request})
        return Reply(len(disk.load()), disk)
        ### END SOLUTION
        ### BEGIN STARTER
        # return ...
        ### END STARTER
```
"""
CHECK = """\
from contextlib import suppress

import superlearner as sl
from superlearner.core.checking.linearizability import Counter
from superlearner.otp import call
from superlearner.teaching import Exercise, Prediction
from superlearner.teaching.protocols.finale import Finale
from superlearner.testing import Network


class Client:
    def __init__(self, name, members):
        self.name, self.sent = name, 0

    async def increment(self):
        self.sent += 1
        while True:
            with suppress(sl.CallTimeout):
                return await call("alpha", (self.name, self.sent), timeout=0.3)


def network(given):
    clients = {"ann": Client, "bob": Client}
    return Network(given, 1, disk=True, clients=clients, workload=lambda *_: ("increment",), model=Counter())


QUESTIONS = (
    Prediction("sent", "How many?", {"1": "One", "2": "Two"}, lambda seen: (str(seen.runs[-1].messages_sent), ()), "."),
    Exercise(
        "price", "Count", lambda seen: (), "Fine.", lambda trial: None, defines="Price", network=network,
        finale=Finale(network, lambda live: "The shop is open.", seconds=2.5),
    ),
)
"""


@pytest.fixture
def lesson(tmp_path):
    (folder := tmp_path / "40_price").mkdir()
    (folder / "lesson.md").write_text(TEXT)
    (folder / "check.py").write_text(CHECK)
    return Lesson(folder)


def test_prediction_is_compared_with_experiment_runs(lesson, capsys):
    with VirtualCluster() as cluster:
        q = Questions(lesson, Progress(), cluster)
        q.predict("sent", "1")
        with q.experiment("sent"):
            run = q.network("price", q.use("price")).run()
            run.request("ann", "increment")
            run.deliver(run.in_flight[0])
    assert "You chose “One.” What happened instead: Two." in capsys.readouterr().out


def test_a_finale_is_not_simulated(lesson):
    with VirtualCluster() as cluster:
        q = Questions(lesson, Progress(), cluster)
        shown = q.finale("price", q.use("price"))
        assert (shown.outcome, cluster.sandboxes()) == (None, [])
    assert "the cluster here is simulated" in shown.text


def test_the_classes_of_the_checks_reach_a_process_without_the_lesson(lesson):
    client = lesson.questions()["price"].network.__globals__["Client"]
    load = "import pickle, sys; print(pickle.load(sys.stdin.buffer)('ann', ()).name)"
    assert subprocess.check_output([sys.executable, "-c", load], input=dumps(client)).strip() == b"ann"


@pytest.mark.slow
@pytest.mark.full
def test_a_finale_finds_state_that_a_killed_process_has_lost(lesson, capsys):
    with sl.Cluster(2) as cluster:
        q = Questions(lesson, Progress(), cluster)

        class Forgetful(q.use("price").__base__):
            def init(self, me, peers, disk):
                return set()

            def handle_call(self, request, sender, seen):
                return sl.otp.Reply(len(seen | {request}), seen | {request})

        shown = q.finale("price", Forgetful)
        assert (cluster.sandboxes(), cluster.chaos.faults()) == ([], [])
    assert shown.text.startswith("[wrong] Finale on the real cluster\n  The history violates linearizability")
    printed = capsys.readouterr().out
    assert all(part in printed for part in ("Your Price on the real cluster", "alpha was killed"))
    evidence = dict(line.split(maxsplit=1) for line in shown.text.partition("Evidence:\n")[2].splitlines())
    assert list(evidence) == ["Crashes", "Backlog", "Handlers", "Machine"]
    assert evidence["Crashes"].startswith("None")
    assert "The slowest took" in evidence["Handlers"]
    assert "the CPUs were" in evidence["Machine"]
