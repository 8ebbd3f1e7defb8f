"""A real JupyterHub, set up by executing the blocks of ``docs/jupyterhub.md`` as printed. It needs root.

The guide's accounts and folders must not exist beforehand, and are removed afterwards. Only ports, and a token for the
tests, are added to its configuration.
"""

import grp
import json
import os
import pwd
import re
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import time
import urllib.request
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

import psutil
import websocket

from tests.support.pace import scaled

ROOT = Path(__file__).parents[3]
ENVIRONMENT = Path("/opt/superlearner")
COMMAND = Path("/usr/local/bin/superlearner")
FOLDERS = Path("/srv/superlearner")
PEOPLE = ("teacher", "ann", "bob")
#: Not in the guide, so a test creates this account if it needs it.
SECOND_TEACHER = "colleague"
GROUPS = ("teachers", "students")
PASSWORD = secrets.token_hex(16)
FOR_THE_TESTS = """
c.JupyterHub.port = {0}
c.JupyterHub.hub_bind_url = "http://127.0.0.1:{1}"
c.ConfigurableHTTPProxy.api_url = "http://127.0.0.1:{2}"
c.JupyterHub.allow_named_servers = True
c.JupyterHub.services.append(dict(name="test", api_token="{token}"))
c.JupyterHub.load_roles.append(
    dict(name="test", services=["test"], scopes=["admin:users", "admin:servers", "access:servers"])
)
"""


def blocks(heading):
    """Return the code blocks in one section of the guide."""
    sections = (ROOT / "docs/jupyterhub.md").read_text("utf-8").split("\n## ")
    (section,) = (one for one in sections if one.startswith(f"{heading}\n"))
    return re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)


def shell(script, user=None, typed=""):
    """Run a script as root in the clone, or in a user's login shell. Return its output; any failure is an error."""
    command = (
        ["runuser", "--login", user, "--command", f"set -e\n{script}"] if user else ["bash", "-ec", script]
    )
    environment = os.environ | {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "PYTHONPYCACHEPREFIX": "",  # the accounts cannot write bytecode themselves
    }
    done = subprocess.run(
        command,
        cwd=ROOT,
        env=environment,
        umask=0o022,
        input=typed,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout
    return done.stdout


@contextmanager
def installed():
    assert not ENVIRONMENT.exists()
    assert not COMMAND.is_symlink()
    assert not COMMAND.exists()
    try:
        shell(*blocks("Install"))
        yield
    finally:
        COMMAND.unlink(missing_ok=True)
        shutil.rmtree(ENVIRONMENT, ignore_errors=True)


@contextmanager
def accounts_and_folders():
    def users():
        return [one.pw_name for one in pwd.getpwall() if one.pw_name in (*PEOPLE, SECOND_TEACHER, "marker")]

    def groups():
        return [one.gr_name for one in grp.getgrall() if one.gr_name in GROUPS]

    folders = [FOLDERS, *(Path("/home", name) for name in (*PEOPLE, SECOND_TEACHER))]
    assert [*users(), *groups(), *filter(Path.exists, folders)] == [], "these are somebody else's"
    try:
        shell(*blocks("Create the accounts and folders"), typed=f"{PASSWORD}\n" * 2 * len(PEOPLE))
        yield
    finally:
        for name in users():
            for process in processes_of(name):
                with suppress(psutil.NoSuchProcess):
                    process.kill()
            subprocess.run(["userdel", "--force", name], check=True)
        for name in groups():
            subprocess.run(["groupdel", name], check=True)
        for folder in filter(Path.exists, folders):
            shutil.rmtree(folder)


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
        if user not in [known["name"] for known in self.request("GET", "hub/api/users")]:
            self.request("POST", f"hub/api/users/{user}", {})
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


@contextmanager
def running_hub(idle_timeout=3600):
    with ExitStack() as held:
        ports = [
            held.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(3)
        ]
    token = secrets.token_hex(16)
    recipe, start = blocks("Start the hub")
    config = recipe.replace("3600", str(idle_timeout)) + FOR_THE_TESTS.format(*ports, token=token)
    (FOLDERS / "hub/jupyterhub_config.py").write_text(config)
    with subprocess.Popen(["bash", "-ec", start], umask=0o022, start_new_session=True) as process:
        try:
            hub = Hub(ports[0], token)
            eventually(lambda: socket.create_connection(("127.0.0.1", ports[1])).close() is None)
            eventually(lambda: hub.request("GET", "hub/api/users") is not None)
            yield hub
        finally:
            os.killpg(process.pid, signal.SIGINT)  # Ctrl-C
