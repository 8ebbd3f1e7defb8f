"""A reload converts the arguments of every stored call and timer, even if their classes exist only in pickles."""

import asyncio
import gc
import json
import subprocess
import sys

import pytest

import superlearner as sl
from superlearner import errors
from superlearner.testing import VirtualCluster

RULES = """
class Fee:
    def __call__(self):
        return "old"
"""
SCRIPT = """
import dataclasses, enum, json, sys, time
import dask
import superlearner as sl
import rules
from superlearner.sandbox.actors.timers import timers_here

RATE = "old"

def helper():
    return "old"

def function():
    return "old"

@dataclasses.dataclass
class Method:
    def __call__(self):
        return "old"

class Member(enum.Enum):
    SALE = "old"

    def __call__(self):
        return self.value

class Constant:
    def __call__(self):
        return RATE

class Helper:
    def __call__(self):
        return helper()

class Unedited:
    def __call__(self):
        return "same"

class Unfit(enum.Enum):
    old = 1 if "old" else 0

    def __call__(self):
        return "unfit"

class Clerk:  # it names none of those classes
    is_open = False
    results = ()

    def store(self, other, job, places):
        for place in places:
            target = self if "timer" in place else other
            sl.call_later(86_400 if "later" in place else 0, target.run, place, job)

    def open(self):
        self.is_open = True
        timers_here()._now = lambda: time.time() + 86_400

    def run(self, place, job):
        assert self.is_open
        self.results += (f"{place}: {job()}",)

def declare(name):
    return cluster.actor(Clerk, name=name, durable=True, if_exists="reload")

def wait_until(condition):
    while not condition():
        time.sleep(0.05)

JOBS = dict(method=Method(), member=Member.SALE, constant=Constant(), helper=Helper(), module=rules.Fee())
JOBS |= dict(function=function, unedited=Unedited(), unfit=next(iter(Unfit)))
dask.config.set({"superlearner.lease": 30})
with sl.Cluster(nodes=1, state_dir="state") as cluster:
    names = [(kind, f"{kind}-{role}") for kind in JOBS for role in ("sender", "holder")]
    clerks = {name: declare(name) for _, name in names}
    if sys.argv[1] == "first":
        absent = declare("absent")
        cluster.destroy_sandbox("absent")
        for kind, job in JOBS.items():
            sender = clerks[f"{kind}-sender"]
            holder = clerks[f"{kind}-holder"]
            sender.store(holder, job, ["failed"]).result()
            holder.store(None, job, ["failed timer"]).result()
            if kind != "unfit":
                sender.store(absent, job, [f"{kind} pending"]).result()
        timed = declare("timed")
        for kind in JOBS.keys() - {"unfit"}:
            timed.store(absent, JOBS[kind], [f"{kind} later", f"{kind} later timer"]).result()
        wait_until(lambda: len(cluster.failed_calls()) == 2 * len(JOBS))
    else:
        timed = declare("timed")
        reloaded = [name for name in clerks if len(cluster.sandbox(name).versions()) > 1]
        for name in ("function-sender", "function-holder"):  # a declaration does not compare stored functions
            cluster.sandbox(name).reload(Clerk)
        absent = cluster.actor(type("Open", (Clerk,), {"is_open": True}), name="absent", durable=True)
        for clerk in (timed, *clerks.values()):
            clerk.open().result()
        for call in cluster.failed_calls():
            call.retry()
        wait_until(lambda: len(timed.results) == len(JOBS) - 1 and len(absent.results) == 2 * len(JOBS) - 2)
        cluster.wait_for_deliveries(timeout=120)
        results = [f"{kind} {result}" for kind, name in names for result in clerks[name].results]
        with open("results.json", "w") as file:
            json.dump([reloaded, [*results, *absent.results, *timed.results]], file)
"""


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_a_fixed_script_runs_what_its_first_run_has_stored_with_the_new_code(tmp_path):
    for run, version in [("first", "old"), ("fixed", "new")]:
        script = SCRIPT.replace('old = 1 if "old" else 0', f"{version} = 1")
        for name, text in {"script.py": script, "rules.py": RULES}.items():
            (tmp_path / name).write_text(text.replace('"old"', f'"{version}"'), "utf-8")
        command = [sys.executable, "-B", "script.py", run]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr

    reloaded, results = json.loads((tmp_path / "results.json").read_text("utf-8"))
    classes = ["method", "member", "constant", "helper", "module"]
    assert reloaded == [
        *(f"{kind}-{role}" for kind in classes for role in ("sender", "holder")),
        "unfit-holder",
    ]
    places = ["failed", "failed timer", "pending", "later", "later timer"]
    expected = [f"{kind} {place}: new" for kind in (*classes, "function") for place in places]
    expected += [f"unedited {place}: same" for place in places]
    assert sorted(results) == sorted(expected)


# -- Calls that are on their way during the reloads


class Clerk:
    """It names no class of its arguments."""

    results = ()

    def send(self, other, job, count=1, delay=0):
        for _ in range(count):
            sl.call_later(delay, other.run, job)

    async def run(self, job):
        await asyncio.sleep(1)
        self.results += (job(),)


@pytest.fixture
def define(monkeypatch):
    """A function that defines the class ``Job`` as a script does, and returns its only member."""

    def define(result):
        scope = {"__name__": "__main__"}
        exec(f"import enum\nclass Job(enum.Enum):\n SALE = 1\n def __call__(self): return {result}", scope)
        monkeypatch.setattr(sys.modules["__main__"], "Job", scope["Job"], raising=False)
        return scope["Job"](1)

    return define


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=2) as cluster:
        yield cluster


def declare(cluster, name):
    return cluster.actor(Clerk, name=name, durable=True, if_exists="reload")


def test_a_reload_of_the_sender_converts_the_calls_that_are_queued_at_the_receiver(simulated, define):
    front, worker = (declare(simulated, name) for name in ("front", "worker"))
    front.send(worker, define("'old'"), 20).result()
    simulated.sleep(0.5)
    define("'new'")
    simulated.sandbox("front").reload(Clerk)
    simulated.wait_for_deliveries(timeout=100)
    assert worker.results == ("old", *["new"] * 19)


def test_a_call_that_fails_between_two_declarations_is_kept_with_the_new_class(simulated, define):
    front, worker = (declare(simulated, name) for name in ("front", "worker"))
    old = define("1 / 0")
    front.send(worker, old).result()
    front.send(worker, old, delay=10).result()
    simulated.sleep(5)
    define("[][0]")
    declare(simulated, "worker")
    simulated.sleep(10)
    first, second = simulated.failed_calls()
    assert (first.error.split(":")[0], second.error.split(":")[0]) == ("ZeroDivisionError", "IndexError")
    assert "from front that have an earlier version of Job" in simulated.sandbox("worker").logs()


def test_a_restarted_receiver_converts_the_calls_of_a_sender_that_is_not_reloaded(simulated, define):
    front, worker = (declare(simulated, name) for name in ("front", "worker"))
    old = define("'old'")
    worker.send(worker, old, delay=86_400).result()  # an actor forgets a class that nothing in it uses
    front.send(worker, old).result()
    front.send(worker, old, delay=10).result()
    simulated.sleep(5)
    gc.collect()
    define("'new'")
    simulated.sandbox("worker").reload(Clerk)
    simulated.sandbox("worker").restart()
    simulated.sleep(10)
    assert worker.results == ("old", "new")


def test_a_failed_call_of_a_replaced_class_makes_the_next_declaration_reload(simulated, define):
    front, worker = (declare(simulated, name) for name in ("front", "worker"))
    front.send(worker, define("1 / 0"), delay=10).result()
    worker.send(worker, define("'new'"), delay=86_400).result()  # so the worker's own version is the new one
    simulated.sleep(15)
    declare(simulated, "worker")
    simulated.failed_calls().retry()
    simulated.wait_for_deliveries(timeout=100)
    assert worker.results == ("new",)


def define_job(monkeypatch, body):
    scope = {"__name__": "__main__"}
    exec(f"import dataclasses\n@dataclasses.dataclass\nclass Job:\n{body}", scope)
    monkeypatch.setattr(sys.modules["__main__"], "Job", scope["Job"], raising=False)
    return scope["Job"]


IN_EUROS = " euros: int\n def __call__(self): raise ValueError('old code')\n"
IN_CENTS = " cents: int\n def __call__(self): return self.cents\n"
CONVERSION = " def __setstate__(self, old): self.cents = old.get('cents') or 100 * old['euros']\n"


def test_a_failed_call_that_does_not_fit_a_reload_runs_only_once_it_fits(monkeypatch):
    with VirtualCluster(nodes=2) as cluster:
        front, worker = (declare(cluster, name) for name in ("front", "worker"))
        front.send(worker, define_job(monkeypatch, IN_EUROS)(5), 2).result()
        cluster.wait_for_deliveries(timeout=100)
        define_job(monkeypatch, IN_CENTS)
        declare(cluster, "worker")
        for attempts in (2, 3):
            cluster.failed_calls().retry()
            cluster.wait_for_deliveries(timeout=100)
            calls = cluster.failed_calls()
            assert [call.attempts for call in calls] == [attempts, attempts]
            assert all(text in calls[0].error for text in ("was not run", "__setstate__", "cents"))
            assert "old code" in calls[0].traceback
            cluster.sandbox("worker").restart()
        assert sum("did not retry 2 of" in str(event.reason) for event in cluster.events()) == 2

        define_job(monkeypatch, IN_CENTS + CONVERSION)
        declare(cluster, "worker")
        cluster.failed_calls().retry()
        cluster.wait_for_deliveries(timeout=100)
        assert worker.results == (500, 500)
        assert not cluster.failed_calls()


def test_a_reload_that_fails_does_not_prevent_a_retry(simulated, monkeypatch):
    def refuse(*_):
        raise TypeError("a later step has failed")

    clerk = declare(simulated, "clerk")
    clerk.send(clerk, define_job(monkeypatch, IN_EUROS)(5)).result()
    simulated.sleep(5)
    define_job(monkeypatch, IN_CENTS)
    monkeypatch.setattr("superlearner.pickling.conversion.replaced_classes.ReplacedClasses.note", refuse)
    with pytest.raises(errors.ReloadFailed):
        simulated.sandbox("clerk").reload(Clerk)
    simulated.failed_calls().retry()
    simulated.wait_for_deliveries(timeout=100)
    [call] = simulated.failed_calls()
    assert (call.attempts, call.error) == (2, "ValueError: old code")


def test_a_reload_that_a_pending_call_prevents_leaves_the_timers_unconverted(simulated, define, monkeypatch):
    def refuse(*_):
        raise TypeError("it does not fit")

    clerk = declare(simulated, "clerk")
    clerk.send(clerk, define("'old'"), delay=10).result()
    define("'new'")
    monkeypatch.setattr("superlearner.sandbox.actors.stored_calls.outbox.converted", refuse)
    with pytest.raises(errors.ReloadFailed):
        simulated.sandbox("clerk").reload(Clerk)
    simulated.sleep(15)
    assert clerk.results == ("old",)
