"""Drives the system's Firefox and WebKitGTK by WebDriver. Playwright drives only its own builds of them."""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import psutil
import pytest

from tests.support.pace import scaled

#: Turns off Firefox's background requests, and any way around the proxy.
_FIREFOX_PREFERENCES = {
    "app.normandy.enabled": False,
    "browser.region.network.url": "",
    "browser.region.update.enabled": False,
    "browser.safebrowsing.update.enabled": False,
    "datareporting.healthreport.uploadEnabled": False,
    "datareporting.policy.dataSubmissionEnabled": False,
    "datareporting.usage.uploadEnabled": False,
    "dom.push.connection.enabled": False,
    "extensions.systemAddon.update.enabled": False,
    "extensions.update.enabled": False,
    "media.gmp-manager.updateEnabled": False,
    "network.captive-portal-service.enabled": False,
    "network.connectivity-service.enabled": False,
    "network.dns.disablePrefetch": True,
    "network.proxy.allow_bypass": False,
    "network.proxy.failover_direct": False,
    "network.trr.mode": 5,
    "services.settings.server": "data:,#remote-settings-dummy/v1",
}
_FIND = """return [...document.querySelectorAll(arguments[0])]
    .find((element) => (element.ariaLabel ?? element.textContent).includes(arguments[1]))"""
ENTER = "\ue007"


def poll(attempt: Callable[[], Any], wanted: str) -> Any:
    """Return the first true result of `attempt`."""
    deadline = time.monotonic() + scaled(180)
    while time.monotonic() < deadline:
        with contextlib.suppress(ConnectionRefusedError):
            if result := attempt():
                return result
        time.sleep(0.5)
    raise TimeoutError(f"{wanted} did not appear.")


class Session:
    def __init__(self, port: int, capabilities: dict[str, Any]) -> None:
        self._port = port
        self._prefix = ""
        poll(lambda: self.send("/status", "GET"), "The driver")
        created = self.send("/session", capabilities={"alwaysMatch": capabilities})
        self._prefix = f"/session/{created['sessionId']}"

    def send(self, path: str, method: str = "POST", **body: Any) -> Any:
        with contextlib.closing(HTTPConnection("127.0.0.1", self._port, timeout=scaled(180))) as connection:
            content = json.dumps(body) if method == "POST" else None
            connection.request(method, self._prefix + path, content, {"Content-Type": "application/json"})
            response = connection.getresponse()
            value = json.load(response)["value"]
        assert response.status == 200, value
        return value

    def run(self, script: str, *arguments: Any) -> Any:
        return self.send("/execute/sync", script=script, args=arguments)

    def find(self, selector: str, text: str = "") -> str:
        """Wait for an element with this text, and return its path."""
        (id,) = poll(lambda: self.run(_FIND, selector, text), f"{selector} with {text!r}").values()
        return f"/element/{id}"


def _driver(name: str) -> tuple[list[str], dict[str, Any]]:
    """Return the command of a browser's driver, and its capabilities."""
    if name == "firefox":
        binary = shutil.which("firefox-esr") or shutil.which("firefox")
        if not (binary and shutil.which("geckodriver")):
            pytest.skip("needs Firefox and geckodriver")
        options = {"binary": binary, "args": ["-headless"], "prefs": _FIREFOX_PREFERENCES}
        return ["geckodriver"], {"moz:firefoxOptions": options}
    binary = next(Path("/usr/lib").glob("*/webkit2gtk-4.*/MiniBrowser"), None)
    if not (binary and shutil.which("WebKitWebDriver") and shutil.which("xvfb-run")):
        pytest.skip("needs WebKitWebDriver and Xvfb")
    options = {"binary": str(binary), "args": ["--automation"]}
    return ["xvfb-run", "-a", "dbus-run-session", "WebKitWebDriver"], {"webkitgtk:browserOptions": options}


@contextlib.contextmanager
def browser_session(name: str, server: str, home: Path) -> Iterator[Session]:
    """Open a browser. `server`, a host and port, is its proxy: that forwards nothing, so no request gets out."""
    command, capabilities = _driver(name)
    proxy = {"proxyType": "manual", "httpProxy": server, "sslProxy": server, "noProxy": ["127.0.0.1"]}
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    flags = dict.fromkeys(("NO_AT_BRIDGE", "MOZ_CRASHREPORTER_DISABLE", "MOZ_REMOTE_SETTINGS_DEVTOOLS"), "1")
    environment = {"PATH": os.environ["PATH"], "HOME": str(home), "TMPDIR": str(home), **flags}
    with subprocess.Popen([*command, "--host=127.0.0.1", f"--port={port}"], env=environment) as driver:
        try:
            session = Session(port, capabilities | {"proxy": proxy})
            session.send("/window/rect", width=1280, height=1000)
            yield session
        finally:
            descendants = psutil.Process(driver.pid).children(recursive=True)
            for process in (*descendants, driver):
                with contextlib.suppress(psutil.NoSuchProcess):
                    process.terminate()
            psutil.wait_procs(descendants, scaled(10))
