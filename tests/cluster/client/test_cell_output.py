"""In a real Jupyter kernel, the running cell shows what sandboxes print, their unread exceptions and warnings."""

import asyncio
import os
import signal
import subprocess

import ipykernel
import psutil
import pytest
from jupyter_client.manager import start_new_async_kernel

from superlearner.cluster.client.output.cell_output import GRACE, MAX_PER_SANDBOX
from superlearner.sandbox.host.prompts import BREAKPOINT_ADVICE, INPUT_ADVICE
from tests.support.pace import scaled

SETUP = """
import contextlib, io, logging, sys, time
import dask
import superlearner as sl
from superlearner.otp import GenServer, Reply
from superlearner.testing import VirtualCluster, explore

class Talker:
    def __init__(self, greeting=None):
        if greeting:
            print(greeting)

    def say(self, text, times=1):
        for _ in range(times):
            print(text)

    def later(self, seconds, method, *args):
        sl.call_later(seconds, getattr(self, method), *args)

    def run(self, function):
        return function()

    def fail(self):
        return {}["id"]

class Counter(GenServer):
    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        print("got", request)
        state += request == "increment"
        return Reply(state, state)
"""
REAL = "sl.Cluster(nodes=2)"
SIMULATED = "VirtualCluster(nodes=2)"
LOCAL = "sl.LocalSandboxManager()"


class Notebook:
    def __init__(self, client, runner):
        self.client = client
        self.runner = runner

    def run(self, code, until=""):
        """Return what a cell writes to its streams, once it has finished and has written `until`."""
        cell = self.client.execute(code)
        streams = {"stdout": "", "stderr": ""}  # kept apart, since either may be flushed within a line
        has_finished = False
        while not has_finished or until not in "".join(streams.values()):
            message = self.runner.run(self.client.get_iopub_msg(timeout=scaled(60)))
            if message["parent_header"].get("msg_id") == cell:
                content = message["content"]
                assert message["msg_type"] != "error", "\n".join(content["traceback"])
                if message["msg_type"] == "stream":
                    streams[content["name"]] += content["text"]
                has_finished = has_finished or content.get("execution_state") == "idle"
        return "".join(streams.values())

    def shown(self, code):
        """Return what a cell shows, after a last line of ``talker`` has proved that its earlier output is in."""
        end = "[talker] the end\n"
        return self.run(f"{code}\ntalker.say('the end').result()", until=end).replace(end, "")


@pytest.fixture(scope="module")
def kernel(tmp_path_factory):
    folder = tmp_path_factory.mktemp("notebook")
    own = {"IPYTHONDIR": str(folder / "ipython"), "SUPERLEARNER_PROGRESS": str(folder / "progress.json")}
    starting = start_new_async_kernel(
        startup_timeout=scaled(60), cwd=folder, env=os.environ | own, stderr=subprocess.DEVNULL
    )
    with asyncio.Runner() as runner:
        manager, client = runner.run(starting)
        try:
            notebook = Notebook(client, runner)
            notebook.run(SETUP)
            yield notebook
        finally:
            client.stop_channels()
            runner.run(manager.shutdown_kernel())


@pytest.fixture(scope="module", params=[REAL, SIMULATED], ids=["real", "simulated"])
def notebook(kernel, request):
    kernel.run(f"cluster = {request.param}\ntalker = cluster.actor(Talker, name='talker')")
    yield kernel
    kernel.run("cluster.close()")


@pytest.mark.slow_after(1)
def test_a_cell_shows_what_an_actor_prints_and_logs(notebook):
    assert notebook.shown("talker.say('Grüße', 2)") == "[talker] Grüße\n" * 2
    assert notebook.shown("talker.run(lambda: logging.getLogger('app').warning('low'))") == "[talker] low\n"


@pytest.mark.slow_after(1)
def test_a_constructors_output_is_shown_once(notebook):
    assert notebook.run("new = cluster.actor(Talker, 'hello', name='new')", until="\n") == "[new] hello\n"
    assert notebook.run("new.say('again').result()", until="\n") == "[new] again\n"


@pytest.mark.slow
def test_the_output_of_a_failed_start_is_shown(notebook):
    code = """
class Broken(GenServer):
    def init(self):
        print("about to fail")
        raise ValueError

try:
    cluster.create_sandbox("broken", Broken)
except sl.errors.StartFailed:
    pass
"""
    assert notebook.run(code, until="\n") == "[broken] about to fail\n"


@pytest.mark.slow
def test_output_follows_migrations_without_repetition(notebook):
    code = """
for number in range(3):
    talker.say(number).result()
    here = cluster.sandbox("talker").info().node
    cluster.migrate_sandbox("talker", "alpha" if here == "beta" else "beta")
"""
    assert notebook.shown(code) == "[talker] 0\n[talker] 1\n[talker] 2\n"


def test_a_flood_is_cut_and_the_next_cell_has_room_again(notebook):
    shown = notebook.run(
        "talker.say('x' * 99, 2000).result()\ncluster.sandbox('talker').logs();", until="logs()"
    )
    assert MAX_PER_SANDBOX < len(shown) < MAX_PER_SANDBOX + 200
    assert notebook.shown("talker.say('calm')") == "[talker] calm\n"


@pytest.mark.full
def test_two_connections_show_each_line_once(kernel):
    code = """
with sl.Cluster(nodes=1) as first, sl.connect(first.address, security=first.security) as second:
    first.actor(Talker, name="twice")
    second.actor("twice").say("hello", 2).result()
    for connection in (first, second):
        connection.sandbox("twice").logs()
"""
    assert kernel.run(code) == "[twice] hello\n" * 2


def test_the_setting_turns_the_output_off(notebook):
    code = """
with dask.config.set({"superlearner.notebook-output": False}):
    talker.say("unseen").result()
    assert "unseen" in cluster.sandbox("talker").logs()
"""
    assert notebook.shown(code) == ""


def test_output_stays_out_of_a_file_to_which_the_cell_prints(notebook):
    code = """
with contextlib.redirect_stdout(io.StringIO()) as report:
    talker.say("working").result()
    cluster.sandbox("talker").logs()
assert report.getvalue() == ""
"""
    assert notebook.shown(code) == "[talker] working\n"


def test_the_capture_magic_captures_the_output(notebook):
    assert notebook.run("%%capture kept\ntalker.say('hi').result()\ncluster.sandbox('talker').logs()") == ""
    assert notebook.shown("kept.show()") == "[talker] hi\n"


def test_input_reads_the_applications_own_stream(notebook):
    code = """
def answer():
    terminal = sys.stdin
    sys.stdin = io.StringIO("yes")
    try:
        return input()
    finally:
        sys.stdin = terminal

print(talker.run(answer).result())
"""
    assert notebook.shown(code) == "yes\n"


@pytest.mark.slow
def test_a_warning_appears_below_the_running_cell(notebook):
    # Importing the lessons, as another test does, silences these warnings.
    notebook.run(
        "logging.getLogger('superlearner.cluster.client.connection.state_warnings').handlers.clear()"
    )
    notebook.run("log = cluster.actor(Talker, name='log', durable=False)")
    shown = notebook.run(
        "log.later(0, 'fail').result()\ncluster.sleep(0.5 if cluster.real else 30)", until="lost state"
    )
    assert "superlearner: Sandbox log lost state" in shown
    notebook.run("cluster.destroy_sandbox('log')")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "code", ["talker.fail()", "display(kept := talker.fail())"], ids=["dropped", "displayed"]
)
def test_an_unread_exception_appears_with_its_line(notebook, code):
    shown = notebook.shown(code)
    assert "fail() of actor 'talker' failed" in shown
    assert "KeyError: 'id'" in shown
    assert 'return {}["id"]' in shown


@pytest.mark.slow_after(1)
def test_prompts_say_what_to_do_instead(notebook):
    shown = notebook.shown("print(repr(talker.run(lambda: input()).exception()))")
    assert shown == f"{EOFError(INPUT_ADVICE)!r}\n"
    if notebook.shown("print(isinstance(cluster, VirtualCluster))") == "True\n":
        return  # it starts the debugger
    shown = notebook.shown("assert talker.run(lambda: breakpoint() or 7).result() == 7")
    assert shown == f"[talker] breakpoint() in <lambda>, line 1, was skipped. {BREAKPOINT_ADVICE}\n"


@pytest.mark.full
def test_checks_and_experiments_do_not_repeat_the_output(notebook):
    notebook.run("q = sl.lesson('01_a_process_that_dies', cluster)")
    assert "got" not in notebook.shown("q.check('counter', Counter)")
    assert "got increment" in notebook.shown("print(q.printed())")
    notebook.run("q.predict('process', 'fresh')")
    code = """
with q.experiment("process"):
    box = q.start(sl.otp.child(Counter, name="counter"))
    box.call("counter", "inside")
    box.kill("counter")
    box.call("counter", "value")
box.call("counter", "outside")
"""
    assert "got inside" not in notebook.run(code, until="] got outside")


@pytest.mark.slow
def test_a_search_prints_nothing(kernel):
    code = """
def scenario(cluster):
    talker = cluster.actor(Talker, "hello")
    talker.fail()
    talker.say("hello").exception()

explore(scenario, runs=3);
"""
    assert kernel.run(code) == ""


@pytest.mark.slow
def test_a_local_manager_shows_output_but_not_between_cells(kernel):
    kernel.run(f"local = {LOCAL}\nnear = local.actor(Talker, name='near')")
    assert kernel.run("near.say('soon');", until="\n") == "[near] soon\n"
    code = f"""
import threading

def talk_late():
    near.say("late").result()
    print("said", local.sandbox("near").logs().count("late"), flush=True)

threading.Timer({scaled(2 * GRACE)}, talk_late).start()
"""
    assert kernel.run(code, until="\n") == "said 1\n"
    assert kernel.run("local.close()") == ""


@pytest.mark.full
def test_another_clients_sandbox_is_shown_only_once_it_is_called(kernel):
    code = """
from superlearner.cluster.client.connection.observer import Observer, observed_by

with observed_by(Observer()):  # this connection shows nothing
    theirs = sl.Cluster(nodes=1)
with theirs, sl.connect(theirs.address, security=theirs.security) as ours:
    theirs.create_sandbox("shared", Counter)
    ours.sandbox("shared").logs()
    theirs.sandbox("shared").call("Counter", "before")
    time.sleep(0.2)
    ours.sandbox("shared").call("Counter", "ours")
    theirs.sandbox("shared").call("Counter", "after")
    ours.sandbox("shared").logs()
"""
    assert kernel.run(code) == "[shared] got ours\n[shared] got after\n"


@pytest.mark.slow
@pytest.mark.skipif(ipykernel.version_info < (7,), reason="subshells need ipykernel 7")
def test_a_subshell_does_not_take_the_output_of_a_running_cell(kernel):
    client = kernel.client
    kernel.run("import threading\nbegan = threading.Event()\nended = threading.Event()")
    client.control_channel.send(client.session.msg("create_subshell_request", {}))
    created = kernel.runner.run(client.get_control_msg(timeout=scaled(60)))
    for code in ("began.wait()", "1", "ended.set()"):
        aside = client.session.msg("execute_request", {"code": code, "silent": False})
        aside["header"]["subshell_id"] = created["content"]["subshell_id"]
        client.shell_channel.send(aside)
    code = f"""
with {SIMULATED} as simulated:
    job = simulated.actor(Talker, name="job")
    began.set()
    ended.wait()
    job.say("step").result()
"""
    assert kernel.run(code) == "[job] step\n"


@pytest.mark.slow
@pytest.mark.skipif(os.name == "nt", reason="VS Code interrupts through an event on Windows")
def test_a_cluster_survives_an_interrupt_of_all_descendants_of_its_kernel(kernel):
    kernel.run("import os\nown = sl.Cluster(nodes=1)\nsurvivor = own.actor(Talker)")
    host = kernel.run("print(survivor.run(os.getpid).result())")
    process = psutil.Process(int(kernel.run("print(os.getpid())")))
    for descendant in process.children(recursive=True):  # as VS Code does
        descendant.send_signal(signal.SIGINT)
    assert kernel.run("print(survivor.run(os.getpid).result())") == host
    kernel.run("own.close()")
    assert not psutil.pid_exists(int(host))
