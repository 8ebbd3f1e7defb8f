"""The manual's recipe on a real JupyterHub. It creates two accounts, who must be able to run this Python."""

from __future__ import annotations

import json
import os
import re
import secrets
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

import psutil
import pytest
import websocket

from tests.support.pace import scaled
from tests.support.teaching.solved_lessons import solutions

pytestmark = [pytest.mark.network, pytest.mark.timeout(900)]

PAGE = Path(__file__).parents[2] / "docs/jupyterhub.md"
LESSON = "01_a_process_that_dies"
NOTEBOOK = f"superlearner/{LESSON}.ipynb"
LOOPBACK = """
c.JupyterHub.bind_url = "http://127.0.0.1:{0}"
c.JupyterHub.hub_bind_url = "http://127.0.0.1:{1}"
c.ConfigurableHTTPProxy.api_url = "http://127.0.0.1:{2}"
c.Spawner.ip = "127.0.0.1"
c.JupyterHub.authenticator_class = "null"
c.Authenticator.allowed_users = {users}
c.JupyterHub.allow_named_servers = True
c.JupyterHub.services.append(dict(name="test", api_token="{token}"))
c.JupyterHub.load_roles.append(
    dict(name="test", services=["test"], scopes=["admin:users", "admin:servers", "access:servers"])
)
"""
CONNECT = "import superlearner as sl\ncluster = sl.connect()\n"
SELL = """
class Tickets:
    sold = 0

    def sell(self):
        self.sold += 1
        return self.sold

cluster.actor(Tickets, name="tickets").sell().result()
"""


def eventually(condition, seconds=120):
    deadline = time.monotonic() + scaled(seconds)
    while time.monotonic() < deadline:
        with suppress(OSError):  # the hub is still starting
            if condition():
                return
        time.sleep(0.5)
    assert condition()


def processes_of(user):
    found = psutil.process_iter(["username", "status"])
    return [
        one for one in found if one.info["username"] == user and one.info["status"] != psutil.STATUS_ZOMBIE
    ]


class Hub:
    def __init__(self, port, token):
        self.address = f"127.0.0.1:{port}"
        self.headers = {"Authorization": f"token {token}"}

    def request(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{self.address}/{path}", data, self.headers, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            request, timeout=120
        ) as response:
            return json.loads(response.read() or "null")

    def servers(self, user):
        return self.request("GET", f"hub/api/users/{user}")["servers"]

    def start(self, user, server=""):
        self.request("POST", f"hub/api/users/{user}/servers/{server}", {})
        eventually(lambda: self.servers(user)[server]["ready"])

    def stop(self, user, server=""):
        self.request("DELETE", f"hub/api/users/{user}/servers/{server}")
        eventually(lambda: server not in self.servers(user))

    def run(self, server, code):
        """Run code in a new kernel, which is then shut down. Return what it prints, or its error."""
        kernels = f"user/{server}/api/kernels"
        kernel = f"{kernels}/{self.request('POST', kernels, {})['id']}"
        header = {"msg_id": "cell", "msg_type": "execute_request", "session": "test", "version": "5.3"}
        request = {"header": header, "parent_header": {}, "metadata": {}, "channel": "shell"}
        channel = websocket.create_connection(
            f"ws://{self.address}/{kernel}/channels", scaled(180), header=self.headers, http_no_proxy=["*"]
        )
        output = ""
        with closing(channel):
            channel.send(json.dumps(request | {"content": {"code": code, "silent": False}}))
            for message in (json.loads(frame) for frame in channel if isinstance(frame, str)):
                content = message["content"]
                if message["parent_header"].get("msg_id") != "cell":
                    continue
                if content.get("execution_state") == "idle":
                    break
                if message["msg_type"] == "error":
                    output += f"{content['ename']}: {content['evalue']}"
                elif content.get("name") == "stdout":
                    output += content["text"]
        self.request("DELETE", kernel)
        return output.strip()


@pytest.fixture
def students():
    def remove(name):
        for process in processes_of(name):
            with suppress(psutil.NoSuchProcess):
                process.kill()
        subprocess.run(["userdel", "--force", name], check=True)

    names = [f"sl-{name}-{secrets.token_hex(3)}" for name in ("ann", "bob")]
    with tempfile.TemporaryDirectory(dir="/tmp") as homes, ExitStack() as accounts:
        Path(homes).chmod(0o755)
        for name in names:
            subprocess.run(["useradd", "--create-home", "--base-dir", homes, name], check=True)
            accounts.callback(remove, name)
            Path(homes, name).chmod(0o755)  # the keys must be private even if the home is not
        yield names


@contextmanager
def running_hub(folder, users, idle_timeout=3600):
    with ExitStack() as held:
        ports = [
            held.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(3)
        ]
    token = secrets.token_hex(16)
    (recipe,) = re.findall(r"```python\n(.*?)```", PAGE.read_text("utf-8"), re.DOTALL)
    config = recipe.replace("3600", str(idle_timeout)) + LOOPBACK.format(
        *ports, users=set(users), token=token
    )
    (folder / "jupyterhub_config.py").write_text(config)
    env = os.environ | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
    with subprocess.Popen([sys.executable, "-m", "jupyterhub"], cwd=folder, env=env) as process:
        try:
            hub = Hub(ports[0], token)
            eventually(lambda: socket.create_connection(("127.0.0.1", ports[1])).close() is None)
            eventually(lambda: hub.request("GET", "hub/api/users"))
            yield hub
        finally:
            process.terminate()


def solve_and_save(hub, student):
    """Solve the first exercise in the student's copy of the lesson, and return the saved notebook."""
    path = f"user/{student}/api/contents/{NOTEBOOK}"
    saved = hub.request("GET", path)
    cells = [cell for cell in saved["content"]["cells"] if cell["cell_type"] == "code"]
    solved = solutions(LESSON)
    exercise = next(cell for cell in cells if cell["id"] in solved)
    exercise["source"] = solved[exercise["id"]]
    hub.request("PUT", path, saved)
    check = 'q.check("counter", Counter).assert_passed()\nprint("passed")'
    assert hub.run(student, "\n".join([cells[0]["source"], exercise["source"], check])).endswith("passed")
    return hub.request("GET", path)["content"]


def test_students_work_apart_leave_no_process_and_find_their_work_again(students, tmp_path):
    ann, bob = students
    with running_hub(tmp_path, students) as hub:
        work = {}
        for student in students:
            hub.start(student)
            work[student] = solve_and_save(hub, student)
            assert hub.run(student, CONNECT + SELL) == ""

        files = {
            name: Path(f"~{name}/.local/state/superlearner/run/cluster.json").expanduser()
            for name in students
        }
        clusters = {name: json.loads(file.read_bytes()) for name, file in files.items()}
        for student, other in [(ann, bob), (bob, ann)]:
            assert hub.run(student, f"open('{files[other]}')").startswith("PermissionError")
            with_own_keys = f"sl.connect({clusters[other]['address']!r}, security=cluster.security)"
            assert "certificate" in hub.run(student, CONNECT + with_own_keys).lower()

        hub.start(ann, "second")
        hub.stop(ann)
        hub.stop(bob)
        eventually(lambda: not processes_of(bob))
        assert clusters[ann]["pid"] in [process.pid for process in processes_of(ann)]
        hub.stop(ann, "second")
        eventually(lambda: not processes_of(ann))

        for student in students:
            hub.start(student)
            assert hub.request("GET", f"user/{student}/api/contents/{NOTEBOOK}")["content"] == work[student]
            assert hub.run(student, CONNECT + 'print(cluster.actor("tickets").sell().result(60))') == "2"
    eventually(lambda: not processes_of(ann) and not processes_of(bob))


def test_a_culled_server_leaves_no_process(students, tmp_path):
    ann, _ = students
    with running_hub(tmp_path, students, idle_timeout=round(scaled(40))) as hub:
        hub.start(ann)
        assert hub.run(ann, CONNECT + "print(len(cluster.nodes()))") == "3"
        eventually(lambda: not processes_of(ann), seconds=240)
