"""How long JupyterLab takes until a notebook can run a cell: with a cluster behind it, and alone."""

import asyncio
import json
import os
import re
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Iterator
from pathlib import Path

from tornado.httpclient import AsyncHTTPClient, HTTPRequest
from tornado.websocket import websocket_connect

LESSONS = Path(__file__).parents[2] / "notebooks"
#: Seconds between attempts to reach JupyterLab, which logs its address before it listens.
_AGAIN = 0.01


def first_cell(program: str, cell: str) -> Iterator[float]:
    """Yield the seconds from the start of a program until a new kernel of the first lesson has run `cell`."""
    with tempfile.TemporaryDirectory(prefix="sl-") as directory:
        folders = {
            f"{name}_DIR": str(Path(directory, name.lower()))
            for name in (
                "JUPYTER_CONFIG",
                "JUPYTER_DATA",
                "JUPYTER_RUNTIME",
                "SUPERLEARNER_RUNTIME",
                "SUPERLEARNER_STATE",
            )  # ignore this user's configuration
        }
        root = shutil.copytree(LESSONS, Path(directory, "lessons"))
        commands = {
            "superlearner": ["-m", "superlearner", "lab", "--no-browser", str(root)],
            "jupyterlab": [
                "-m",
                "jupyterlab",
                "--no-browser",
                "--allow-root",
                f"--ServerApp.root_dir={root}",
            ],
        }
        token = secrets.token_hex()
        began = time.perf_counter()
        with subprocess.Popen(
            [sys.executable, *commands[program]],
            env=os.environ | folders | {"JUPYTER_TOKEN": token},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as server:
            assert server.stdout is not None
            try:
                for line in server.stdout:
                    if found := re.search(r"(http://\S+?)/lab\S*\?token=(\S+)", line):
                        asyncio.run(_run(found[1], token if found[2] == "..." else found[2], cell))
                        yield time.perf_counter() - began
                        return
                raise AssertionError("it ended before it was ready")
            finally:
                server.terminate()
                server.communicate()


async def _run(address: str, token: str, cell: str) -> None:
    """Start a kernel for the first lesson, and run a cell in it."""
    headers = {"Authorization": f"token {token}"}
    session = {"path": "00_start_here.ipynb", "name": "", "type": "notebook", "kernel": {"name": "python3"}}
    request = HTTPRequest(f"{address}/api/sessions", "POST", headers, json.dumps(session))
    while True:
        try:
            answer = await AsyncHTTPClient().fetch(request)
            break
        except ConnectionRefusedError:
            await asyncio.sleep(_AGAIN)
    kernel = json.loads(answer.body)["kernel"]["id"]
    channels = f"{address.replace('http', 'ws', 1)}/api/kernels/{kernel}/channels"
    connection = await websocket_connect(HTTPRequest(channels, headers=headers))
    message = {
        "header": {"msg_id": uuid.uuid4().hex, "msg_type": "execute_request", "version": "5.3"},
        "parent_header": {},
        "metadata": {},
        "channel": "shell",
        "content": {"code": cell, "silent": False, "allow_stdin": False},
    }
    await connection.write_message(json.dumps(message))
    while True:
        text = await connection.read_message()
        assert isinstance(text, str), "the connection is open"
        reply = json.loads(text)
        if reply["header"]["msg_type"] == "execute_reply":
            assert reply["content"]["status"] == "ok", reply["content"]
            connection.close()
            return
