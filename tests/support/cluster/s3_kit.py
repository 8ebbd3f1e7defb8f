"""A real S3 server on loopback (SeaweedFS), and an HTTP proxy that records its requests and injects faults."""

import contextlib
import http.client
import http.server
import json
import os
import random
import shutil
import socket
import struct
import subprocess
import sys
import threading
import time

import pytest

BUCKET, KEY, SECRET = "state", "dummy-access-key", "dummy-secret-key"


def options(endpoint, **changed):
    return {"endpoint_url": endpoint, "key": KEY, "secret": SECRET, "region_name": "us-east-1", **changed}


def find_weed():
    """Return SeaweedFS's program; skip the test without it."""
    program = os.environ.get("SUPERLEARNER_TEST_WEED") or shutil.which("weed")
    if program is None:
        pytest.skip("SeaweedFS (weed) is not installed")
    return program


@contextlib.contextmanager
def s3_server(program, folder):
    """Run SeaweedFS with one bucket; yield its endpoint."""
    names = [f"{part}.port{kind}" for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")]
    with contextlib.ExitStack() as reserved:
        ports = {}
        for name in names:
            # SeaweedFS takes seconds to listen. Linux lets it share a port that is only bound, and meanwhile does
            # not choose that port for anyone else.
            placeholder = reserved.enter_context(socket.socket())
            placeholder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            placeholder.bind(("127.0.0.1", 0))
            ports[name] = placeholder.getsockname()[1]
        if sys.platform != "linux":
            reserved.close()
        with _seaweedfs(program, folder, ports) as endpoint:
            reserved.close()
            yield endpoint


@contextlib.contextmanager
def _seaweedfs(program, folder, ports):
    keys = [{"accessKey": KEY, "secretKey": SECRET}]
    identity = {
        "name": "test",
        "credentials": keys,
        "actions": ["Read", "Write", "List"],
    }  # it creates no buckets
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    flags = {
        **ports,
        "ip": "127.0.0.1",
        "ip.bind": "127.0.0.1",
        "dir": folder,
        "master.peers": "none",
        "master.telemetry": "false",
        "master.volumeSizeLimitMB": 1024,
        "volume.max": 16,
        "volume.minFreeSpace": 0,
        "filer.localSocket": "filer.sock",
        "s3": "true",
        "s3.config": "s3.json",
        "s3.localSocket": "s3.sock",
        "s3.port.iceberg": 0,
    }
    command = [program, f"-logdir={folder}", "server", *(f"-{name}={value}" for name, value in flags.items())]
    with (folder / "log").open("w") as log:
        server = subprocess.Popen(command, cwd=folder, stdout=log, stderr=log)
    try:
        endpoint = f"http://127.0.0.1:{ports['s3.port']}"
        _wait_until_writable(endpoint, ports["filer.port"], folder)
        yield endpoint
    finally:
        server.kill()
        server.wait()
        for port in ports.values():  # SeaweedFS names some sockets itself
            for part in ("master", "volume", "filer", "s3"):
                with contextlib.suppress(OSError):
                    os.unlink(f"/tmp/seaweedfs-{part}-grpc-{port}.sock")  # noqa: PTH108


def _wait_until_writable(endpoint, filer, folder):
    from superlearner.cluster.storage.bucket import Bucket

    bucket, deadline = Bucket(f"s3://{BUCKET}", options(endpoint)), time.monotonic() + 90
    while True:
        try:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", filer, timeout=5)) as connection:
                connection.request("POST", f"/buckets/{BUCKET}/")  # a bucket is a folder of the filer
                connection.getresponse().read()
            for _ in range(3):  # a new server takes one write, and holds back the next for some 15 s
                bucket.upload("ready", b"ready")
        except OSError:
            assert time.monotonic() < deadline, (folder / "log").read_text("utf-8")[-2000:]
            time.sleep(0.2)
        else:
            return


#: Responses instead of the store's: throttling, and the pages of a reverse proxy.
_PAGES = {
    "throttle": (429, [], b"<Error><Code>TooManyRequests</Code></Error>"),
    "slow down": (503, [], b"<Error><Code>SlowDown</Code></Error>"),
    "no route": (404, [("Content-Type", "text/plain")], b"404 page not found"),
    "bad gateway": (502, [("Content-Type", "text/html")], b"<html><body>Bad Gateway</body></html>"),
    "access denied": (403, [("Content-Type", "text/html")], b"<html><body>Forbidden</body></html>"),
}
#: Faults that a retry overcomes. With the last five, the request has taken effect.
FAULTS = (
    *_PAGES,
    *("reset the request", "drop the request"),
    *("lose the response", "reset", "silence", "slow body", "cut the body"),
)


class Proxy(http.server.ThreadingHTTPServer):
    """Forwards requests to an S3 server.

    `fault` is called with the method and the path of each request. It returns None, an HTTP status to answer with
    instead, ``"ignore conditions"``, or one of `FAULTS`.
    """

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, upstream):
        super().__init__(("127.0.0.1", 0), _Forwarder)
        self.upstream = upstream.removeprefix("http://")
        self.endpoint = f"http://127.0.0.1:{self.server_port}"
        self.requests = []
        #: The Range header of each request that has one.
        self.ranges = []
        #: Seconds that a slow body takes.
        self.slowness = 0.1
        self.fault = lambda _method, _path: None
        self._thread = threading.Thread(target=self.serve_forever, args=(0.02,))
        self._thread.start()

    def fail(self, *faults, when=""):
        """Inject these faults into the next requests that contain `when`, as in ``"PUT /state/key"``."""
        left = list(faults)
        self.fault = lambda method, path: left.pop(0) if left and when in f"{method} {path}" else None
        return left

    def mix(self, seed, share=0.25):
        """Inject random `FAULTS` into a share of all requests, at most two in a row per object; return their list."""
        injected, streaks, lock, dice = [], {}, threading.Lock(), random.Random(seed)

        def fault(_method, path):
            with lock:
                key = path.partition("?")[0]
                if streaks.get(key, 0) == 2 or dice.random() > share:
                    streaks[key] = 0
                    return None
                streaks[key] = streaks.get(key, 0) + 1
                injected.append(dice.choice(FAULTS))
                return injected[-1]

        self.fault = fault
        return injected

    def __exit__(self, *_):
        self.shutdown()
        self._thread.join()
        self.server_close()

    def handle_error(self, request, client_address):
        """Ignore clients that are killed in the middle of a request."""


class _Forwarder(http.server.BaseHTTPRequestHandler):
    def forward(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append(f"{self.command} {self.path}")
        fault = self.server.fault(self.command, self.path)
        if isinstance(fault, int):  # like S3's, the response quotes the request
            text = f"<Error><Code>Injected</Code><Request>{self.headers['Authorization']}</Request></Error>"
            return self.respond(fault, [], text.encode())
        if fault in _PAGES:
            return self.respond(*_PAGES[fault])
        if fault == "maintenance page":
            return self.respond(200, [("Content-Type", "text/html"), ("ETag", '"page"')], b"<html></html>")
        if fault in {"reset the request", "drop the request"}:
            return self.reset() if fault == "reset the request" else self.stay_silent()
        if "Range" in self.headers:
            self.server.ranges.append(self.headers["Range"])
        with contextlib.closing(http.client.HTTPConnection(self.server.upstream, timeout=60)) as connection:
            connection.request(self.command, self.path, body, dict(self.headers))
            response = connection.getresponse()
            content = response.read()
        if fault in {"reset", "silence"}:
            return self.reset() if fault == "reset" else self.stay_silent()
        if fault == "lose the response":
            return self.respond(500, [], b"")
        if fault == "ignore conditions" and response.status == 412:
            return self.respond(200, [("ETag", '"accepted"')], b"")
        return self.respond(response.status, response.getheaders(), content, fault)

    def reset(self):
        self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        os.close(self.connection.detach())

    def stay_silent(self):
        self.rfile.read(1)  # until the client gives up

    def respond(self, status, headers, content, fault=None):
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in {"content-length", "transfer-encoding", "connection"}:
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(content)))
        self.send_header("Connection", "close")
        self.end_headers()
        if fault == "slow body":
            step = len(content) // 20 + 1
            for start in range(0, len(content), step):
                time.sleep(self.server.slowness / 20)
                self.wfile.write(content[start : start + step])
        else:
            self.wfile.write(content[: len(content) // 2] if fault == "cut the body" else content)

    do_GET = do_PUT = do_POST = do_DELETE = forward  # noqa: N815
