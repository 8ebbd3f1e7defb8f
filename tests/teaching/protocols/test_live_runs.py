"""Runs by hand: what is reported, how they are judged, and how they end."""

import asyncio
import pickle
import random
import re
import subprocess
import sys
import threading
import time
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

import superlearner as sl
from superlearner._util.paths import state_dir
from superlearner.core.checking.judgements import Judgement
from superlearner.otp import GenServer, Reply, call, cast, self_, send_after
from superlearner.teaching import Finale
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import InvalidLesson
from superlearner.teaching.protocols import hand_run
from superlearner.teaching.protocols.goals import GoalList
from superlearner.teaching.protocols.live_panel import LivePanel
from superlearner.teaching.protocols.live_run import LiveRun, Plan
from superlearner.teaching.protocols.live_verdict import NOT_JUDGED, NOTHING_BROKE
from superlearner.teaching.questions.live_runs import LessonProtocol
from superlearner.testing import Cell, Network, Operation, Register, Row, VirtualCluster
from superlearner.views.debugger.picture import FOLDED, lay_out
from superlearner.views.live.base import parts_of
from tests.support.manual_kit import ROOT, blocks
from tests.support.teaching.live_kit import (
    FINALES,
    finish,
    leaders,
    press,
    press_at_random,
    rows,
    simulate,
    started,
    subject_of,
)
from tests.support.testing import unguarded_store


class Keeper(GenServer):
    def init(self, me, peers, disk):
        return {"value": disk.load(), "disk": disk}

    def handle_call(self, request, sender, state):
        if request != "status":
            state["value"] = request
            self.save(state)
        return Reply(state["value"], state)

    def save(self, state):
        state["disk"].save(state["value"])


class Client:
    def __init__(self, name, members):
        pass

    async def write(self, value):
        await call("alpha", value, timeout=0.5)

    async def read(self):
        return await call("alpha", "status", timeout=0.5)


def register(server=Keeper, **options):
    def workload(_chance, number):
        return ("write", number) if number % 2 else "read"

    return Network(
        server, 1, disk=True, clients={"ann": Client}, workload=workload, model=Register(), **options
    )


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.fixture
def start(cluster):
    runs = []

    def start(network, finale=None):
        runs.append(LiveRun(Plan(network, "Yours", finale), cluster, network.deploy(cluster)))
        return runs[-1]

    yield start
    for run in runs:
        run.live.close()


def opened(film):
    view = film.view()
    return view["scenes"][view["opened"]]


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


# -- Reports and pictures


def test_reporting_has_no_effect_on_a_member(start):
    class Restless(GenServer):
        asked = []  # noqa: RUF012

        def init(self, me, peers, disk):
            self.disk = disk
            self.chance = random.getstate()
            return {"seen": [], "lock": threading.Lock(), "task": asyncio.create_task(asyncio.sleep(99))}

        async def handle_call(self, request, sender, state):
            if request == "status":
                state["seen"].append(random.random())
                self.asked.append(1)
                self.disk.save("written")
                cast("beta", "cast")
                send_after(self_(), "timer", 0)
                sys.stdout.write("asked\n")
            effects = len(state["seen"]), len(self.asked), self.disk.load(), self.chance == random.getstate()
            return Reply(effects, state)

    def picture(run):
        return [Row(name, {"asked": Cell(str(run.ask(name)[:2]))}) for name in run.states]

    run = start(Network(Restless, 2, disk=True, picture=picture))
    run.wait(1)
    assert rows(run)["alpha"] == "alpha: asked: (1, 1)"
    assert [(frame.kind, frame.effects) for frame in run.live.trace.frames] == [("start", [])]
    assert run.live.call("alpha", "effects") == (0, 0, None, True)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("picture", "remark"),
    [
        (None, ""),
        (lambda run: run.memo, "needs the simulator's run.memo"),
        (lambda _: 1 / 0, "ZeroDivisionError"),
    ],
)
def test_an_unusable_picture_falls_back_to_plain_states(start, picture, remark):
    run = start(register(picture=picture))
    press(run, "Send as ann", pause=0.5)
    assert "value: 1" in rows(run)["alpha"]
    assert remark in run.film.scenes[-1]["remark"]
    assert finish(run).label == NOTHING_BROKE


@given(st.lists(st.integers(0, 60), min_size=3, max_size=3), st.integers(120, 620))
def test_a_folded_picture_shows_how_long_each_log_is(lengths, room):
    logs = [Row(str(row), dict.fromkeys(range(length), Cell("seat"))) for row, length in enumerate(lengths)]
    grid = lay_out(logs, room=room)
    assert len(grid.columns) <= room / 48

    def entries(column, cell):
        if cell.text == FOLDED:
            first, last = map(int, column.label.split("\N{EN DASH}"))
            return last - first + 1
        return int(cell.text.split()[0]) if column.folded else 1

    for row, length in zip(grid.rows, lengths, strict=True):
        boxes = zip(grid.columns, row.boxes, strict=True)
        assert sum(entries(column, box.cell) for column, box in boxes if box.cell) == length


@pytest.mark.slow
def test_a_deployment_has_the_picture_of_its_lesson(cluster):
    q = sl.lesson("15", cluster)
    with q.deploy(q.network("restart", q.use("restart"))) as live:
        live.kill("beta")
    assert "voted for" in live._repr_mimebundle_()["text/plain"]
    assert "beta was killed" in q.replay().text()


# -- Verdicts


def test_faults_are_undone_before_judging_and_the_replay_opens_at_the_first(start):
    run = start(register())
    press(run, "Send as ann", "Freeze alpha", "Cut off alpha", "Kill alpha")
    verdict = finish(run)
    assert (verdict.outcome, verdict.label) == ("not tried", NOTHING_BROKE)
    assert opened(run.film)["statuses"] == {"alpha": ("frozen, 2 s old", True)}


@pytest.mark.slow
@pytest.mark.parametrize(("faults", "outcome"), [(None, "wrong"), (["partition"], "not tried")])
def test_a_lost_write_is_wrong_if_the_network_allows_restarts(start, faults, outcome):
    class Forgetful(Keeper):
        def save(self, state):
            pass

    run = start(register(Forgetful, faults=faults))
    press(run, "Send as ann", "Kill alpha", "Restart alpha", "Send as ann", "Send as ann", pause=1)
    assert finish(run).outcome == outcome
    assert opened(run.film)["requests"] == ["ann: read() → None"]


def test_killing_a_member_whose_handler_waits_is_no_crash(start):
    class Deliberate(Keeper):
        async def handle_call(self, request, sender, state):
            await asyncio.sleep(0.3)
            return super().handle_call(request, sender, state)

    run = start(register(Deliberate))
    press(run, "Send as ann", "Kill alpha", pause=0.1)
    assert finish(run).label == NOTHING_BROKE


@pytest.mark.slow
def test_the_script_plays_on_any_deployment(cluster):
    exercise = subject_of(cluster, "15", "restart").exercise
    network = register()
    with network.deploy(cluster) as live:
        shown = Finale(register, lambda _: "Open.", seconds=2.5).play(exercise, network, live, cluster)
    assert shown.outcome == "passed"
    assert shown.verdict.message.endswith("The history satisfies linearizability. Open.")


@pytest.mark.slow
def test_the_verdict_of_a_finale_draws_the_cycle_of_an_anomaly(cluster):
    exercise = subject_of(cluster, "15", "restart").exercise
    network = unguarded_store.network()
    with network.deploy(cluster) as live:
        for clerk, read, written in [("ann", "x", "y"), ("bob", "y", "x")]:
            live.history.append(
                Operation(clerk, "transact", [("read", read), ("append", written, 0)], 0, 0.01, value=[[]])
            )
        idle = replace(network, workload=lambda *_: ("transact", ("read", "z")))
        shown = Finale(register, lambda _: "Open.", seconds=1).play(exercise, idle, live, cluster)
    assert shown.outcome == "wrong"
    assert "violates serializability: write skew" in shown.text
    assert "read 'x' → [], append 0 to 'y', 0 s to 0.01 s" in shown.text
    assert '<img alt="Transactions on lanes. ann begins. ann reads x: empty.' in shown.html


def test_a_history_that_cannot_be_judged_is_unknown(start):
    class Doubtful:
        def judge(self, operations):
            return Judgement(None, "serializability", "It is too hard.")

    verdict = finish(start(replace(register(), model=Doubtful())))
    assert (verdict.outcome, verdict.label) == ("not tried", "unknown")
    assert "It is too hard." in verdict.message


@pytest.mark.slow
def test_a_request_that_hangs_is_wrong_although_others_are_answered(start):
    class Ignored(Client):
        async def read(self):
            await asyncio.Event().wait()

    clients = {"ann": Client, "bob": Ignored}
    verdict = finish(start(Network(Keeper, 1, disk=True, clients=clients, workload=lambda *_: "read")))
    assert verdict.outcome == "wrong"
    assert "bob still had no reply" in verdict.message


def test_an_exception_shows_its_line(start):
    class Broken(Keeper):
        def save(self, state):
            state["dsik"].save(1)

    verdict = finish(start(register(Broken)))
    assert (verdict.outcome, verdict.message) == ("wrong", "alpha crashed: KeyError: 'dsik'")
    assert verdict.line.startswith('state["dsik"].save(1)')


@pytest.mark.slow
@pytest.mark.parametrize("is_slow", [False, True])
def test_members_that_do_not_settle_are_wrong_unless_the_machine_is_slow(cluster, start, is_slow):
    stalls = [2] if is_slow else []

    def never(live):
        while stalls:
            seconds = stalls.pop()
            for name in ("alpha", "ann"):
                cluster.chaos.pause_sandbox(live.sandbox(name), seconds)
        raise AssertionError("They have not settled.")

    verdict = finish(start(register(), Finale(register, never)))
    assert (verdict.label or verdict.outcome) == (NOT_JUDGED if is_slow else "wrong")


@pytest.mark.slow
def test_start_runs_a_raft_that_has_not_passed_and_exposes_it(cluster):
    subject = subject_of(cluster, "21", "backtrack")
    lesson = subject.context.lesson
    subject.given = run_source(standalone(lesson, "backtrack", solution=False), "<starter>")["Raft"]
    assert subject.plan().subject == "The worked Raft"

    class Hasty(run_source(standalone(lesson, "backtrack"), "<solved>")["Raft"]):
        def propose(self, node, command):
            super().propose(node, command)
            self.commit_up_to(node, self.last_index(node))

    subject.given = Hasty
    with started(subject) as run:
        [old] = leaders(run)
        press(run, f"Cut off {old}", f"Order at {old}")
        verdict = finish(run)
    assert run.film.title == "Your Raft on the simulated cluster"
    assert verdict.outcome == "wrong"
    assert verdict.message.startswith("Entry 2 was committed twice")
    assert sum("marked" in line for line in opened(run.film)["grid"]["text"]) == 2


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize(("lesson", "about"), FINALES)
def test_random_buttons_do_not_break_a_worked_solution(lesson, about):
    verdict, _ = simulate(lesson, about, seed=1)
    assert verdict.label == NOTHING_BROKE, verdict.message


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "result", "text"),
    [
        ({}, NOTHING_BROKE, "2 of 2 requests were answered (the judge sent 1 of the 2)."),
        ({"verdict": lambda _: False}, "wrong", "returned False"),
        ({"verdict": lambda _: set()}, "wrong", "returned set()"),
        ({"always": [lambda _: True, lambda _: False]}, "wrong", "returned False"),
        ({"always": lambda run: "value" in run.states["alpha"]}, NOTHING_BROKE, "Open."),
        ({"always": lambda run: run.states["alpha"]["vaule"]}, NOT_JUDGED, "test_live_runs.py, line"),
        ({"always": lambda run: run.ask("alfa")}, NOT_JUDGED, "alfa"),
        ({"always": lambda run: run.ask("alpha", run.time)}, NOTHING_BROKE, "was never checked"),
        ({"buttons": {"Send as ann": ("ann", lambda *_: "raed")}}, NOT_JUDGED, "has no such method"),
    ],
)
def test_a_teachers_finale_neither_passes_nor_blames_by_accident(start, options, result, text):
    run = start(register(), Finale(register, **{"verdict": lambda _: "Open.", **options}))
    press(run, "Send as ann", pause=0.5)
    verdict = finish(run)
    assert (verdict.label or verdict.outcome) == result
    assert text in verdict.message


@pytest.mark.slow
def test_the_finale_in_the_guide_for_authors_fits_the_template(start):
    template = ROOT / "superlearner/teaching/authoring/protocol_template/lesson.md.txt"
    [replica] = re.findall(r"class Replica.*?(?=```)", template.read_text("utf-8"), re.DOTALL)
    example, goal = blocks(ROOT / "docs/authoring.md", "py")
    names = {"__name__": "__main__", "GenServer": GenServer, "cast": cast, "Network": Network, "values": None}
    exec(replica + example, names)
    finale = names["FINALE"]
    run = start(finale.network(names["Replica"]), finale)

    exec(goal, names)
    goals = GoalList([names["DIVERGE"]])
    run.on_loop(lambda: run.live.spawn(goals.watch(run)))
    press(run, "Cut off gamma", "Send as ann", "Heal gamma", "Send as ann", pause=1)
    assert goals.reached

    press(run, "Send as ann", "Kill alpha", "Cut off beta", "Send as bob", pause=0.5)
    assert finish(run).message.endswith("All replicas hold the same value.")


def test_a_button_for_an_unknown_client_is_refused(cluster, start):
    with pytest.raises(InvalidLesson, match="'anne', but the network has only ann, alpha"):
        start(register(), Finale(register, str, buttons={"Read": ("anne", lambda *_: "read")}))
    assert cluster.sandboxes() == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "whose"),
    [
        ("alpha is alive", "another comment", "The worked"),
        ("timeout=0.3", "timeout=0.4", "Your"),
        ('GenServer."""', 'GenServer."""\n    PATIENCE = 2', "Your"),
        ('GenServer."""', 'GenServer."""\n    def record(self): pass', "Your"),
        ('GenServer."""', 'GenServer."""\nBoxOffice.record = lambda *_: None', "Your"),
        ('GenServer."""', 'GenServer."""\nBoxOffice.PATIENCE = 2', "Your"),
        ("(BoxOffice)", "(GenServer)", "Your"),
    ],
)
def test_a_starter_without_blanks_is_the_learners_once_it_is_edited(cluster, old, new, whose):
    subject = subject_of(cluster, "design_failover", "budget")
    lesson = subject.context.lesson
    starters = [lesson.cut(cell, solution=False) for cell in lesson.cells() if cell.exercise]
    source = "\n".join(["from superlearner.otp import *", *starters])
    assert old in source
    subject.given = run_source(source.replace(old, new), "<cell>")["ThriftyBoxOffice"]
    assert subject.plan().subject == f"{whose} ThriftyBoxOffice"


# -- How a run ends


@pytest.mark.parametrize(
    "ending",
    ["clean up", *(pytest.param(one, marks=pytest.mark.slow) for one in ("finish", "close", "out of view"))],
)
def test_a_run_leaves_nothing_behind(cluster, monkeypatch, ending):
    q = sl.lesson("15", cluster)
    with LivePanel(LessonProtocol(q._context, network=register())) as panel:

        def button(label):
            def find():
                return [one for one in parts_of(panel.widget) if getattr(one, "description", "") == label]

            wait_until(find)
            return find()[0]

        assert cluster.sandboxes() == []
        button("Start").click()
        button("Freeze").click()
        button("Thaw")
        endings = {
            "finish": button("Finish and judge").click,
            "clean up": q.clean_up,
            "close": panel.close,
            "out of view": lambda: monkeypatch.setattr(hand_run, "UNWATCHED", 0),
        }
        endings[ending]()
        wait_until(lambda: not hand_run.RUNNING)
        assert (cluster.sandboxes(), cluster.chaos.faults()) == ([], [])
    assert "alpha was frozen" in q.replay().text()


@pytest.mark.slow
def test_the_disks_of_a_run_go_with_its_sandboxes(cluster):
    with started(LessonProtocol(sl.lesson("15", cluster)._context, network=register())) as run:
        press(run, "Kill alpha")
        for sandbox in cluster.sandboxes():
            cluster.destroy_sandbox(sandbox.id)
        assert list(Path(run.live._scratch.name).iterdir()) == []


DYING_KERNEL = """
import os, pickle, sys, superlearner as sl
from tests.support.teaching.live_kit import press, subject_of
address, security = pickle.load(sys.stdin.buffer)
cluster = sl.connect(address, security=security)
press(subject_of(cluster, "23", "restart").start(), "Kill beta", "Freeze alpha")
os._exit(0)
"""


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.timeout(240)
def test_the_cluster_removes_the_run_of_a_dead_kernel(pytestconfig):
    with sl.Cluster(3) as cluster:
        access = pickle.dumps((cluster.address, cluster.security))
        subprocess.run(
            [sys.executable, "-c", DYING_KERNEL], input=access, check=True, cwd=pytestconfig.rootpath
        )
        assert cluster.sandboxes()
        while cluster.sandboxes() or cluster.chaos.faults():
            cluster.sleep(1)
        assert list((state_dir() / "deployments").iterdir()) == []


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.timeout(240)
def test_a_passed_finale_can_be_replayed_and_then_driven_by_hand():
    with sl.Cluster(3) as cluster:
        q = sl.lesson("20", cluster)
        assert q.finale("set", q.use("set")).outcome == "passed"
        assert "alpha was killed" in q.replay().text()
        verdict, _ = press_at_random(subject_of(cluster, "20", "set"), seed=1)
        assert verdict.label == NOTHING_BROKE, verdict.message
