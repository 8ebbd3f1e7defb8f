"""A place without a browser. It has a real lab server, IPython processes, and the page's own modules under Node.

This module stands in for JupyterLab's editor, and saves after every change, so it cannot test when the page saves.
For speed the server keeps running: a start only repeats what `superlearner lab` does to the folder.
"""

import base64
import io
import json
import subprocess
import sys
import zipfile
from contextlib import contextmanager, redirect_stdout, suppress
from pathlib import Path
from urllib.parse import unquote

from superlearner.cli import lab
from tests.support.learner_ledger import course
from tests.support.learner_ledger.machine import Machine, environment
from tests.support.teaching.course_lab import running_lab
from tests.support.teaching.work_archives import zipped
from tests.support.views.lab import ROOT

FRONTEND = ROOT / "superlearner/frontend"
PRESS_BUTTON = """\
from superlearner.teaching.ui.reset_button import ResetButton
ResetButton(q.lesson).button.click()"""


class Program:
    """A process that exchanges lines of JSON."""

    def __init__(self, process: subprocess.Popen) -> None:
        self._process = process

    def tell(self, request) -> None:
        print(json.dumps(request), file=self._process.stdin, flush=True)

    def ask(self, request):
        self.tell(request)
        return json.loads(self._process.stdout.readline())


@contextmanager
def program(*command):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, cwd=ROOT, encoding="utf-8", **pipes) as process:
        yield Program(process)  # it exits at the end of its input


@contextmanager
def place(home: Path):
    if not (FRONTEND / "node_modules").is_dir():  # the page needs zip.js
        subprocess.run(["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=FRONTEND, check=True)
    with (
        environment(home),
        program(sys.executable, "-m", "tests.support.learner_ledger.kernels") as kernels,
        running_lab(home) as (url, _),
        program("node", Path(__file__).with_name("page.mjs"), url) as page,
    ):
        yield WithoutBrowser(home, kernels, page)


class WithoutBrowser(Machine):
    """See `Place`."""

    def __init__(self, home: Path, kernels: Program, page: Program) -> None:
        super().__init__(home)
        self._kernels = kernels
        self._page = page
        self._open: str | None = None
        self._has_kernel = False
        self._outlines = {}

    def start(self) -> str:
        with redirect_stdout(io.StringIO()):
            lab.notebooks(self.folder)
        return unquote(lab.first_page(self.folder)).removeprefix("/lab/tree/")

    def open(self, path: str) -> None:
        self._open = path

    def close(self) -> None:
        if self._has_kernel:
            self._kernels.ask(None)
        self._has_kernel = False
        self._open = None

    stop = close

    def write(self, cell: str, source: str, *, above: str) -> None:
        with self._cells() as cells:
            if (index := _index(cells, cell)) is not None:
                cells[index]["source"] = source
            else:
                new = {"cell_type": "code", "metadata": {}, "outputs": [], "execution_count": None}
                cells.insert(_index(cells, above), new | {"id": f"new-{abs(hash(source))}", "source": source})

    def delete(self, cell: str) -> None:
        with self._cells() as cells:
            del cells[_index(cells, cell)]

    def run(self, cell: str) -> str:
        with self._cells() as cells:
            found = cells[_index(cells, cell)]
            found["outputs"] = self._execute("".join(found["source"]))
        return "\n".join(one.get("text") or one["data"]["text/plain"] for one in found["outputs"])

    def take_fresh_copy(self) -> None:
        self._execute(PRESS_BUTTON)

    def rename(self, path: str, new: str) -> None:
        (self.folder / new).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / path).rename(self.folder / new)
        if self._open == path:
            self._open = new

    def duplicate(self, path: str, new: str) -> None:
        self._ask_page("duplicate", path=path, to=new)

    def is_refused(self, path: str, taken: str) -> bool:
        return self._ask_page("rename", path=path, to=taken) == 409

    def overwrite(self, content: bytes) -> None:
        self._ask_page(
            "overwrite", file=str(self.folder / self._open), content=base64.b64encode(content).decode()
        )

    def remove(self, path: str) -> None:
        (self.folder / path).unlink()

    def restore(self) -> None:
        self._ask_page("restore", lesson=course.NAME)

    def download(self) -> dict[str, bytes]:
        content = self._ask_page("download")
        with zipfile.ZipFile(io.BytesIO(base64.b64decode(content))) as archive:
            return {name: archive.read(name) for name in archive.namelist()}

    def import_(self, files: dict[str, bytes]) -> str:
        return self._ask_page("import", archive=base64.b64encode(zipped(files)).decode())

    def continued(self) -> str:
        path = self._ask_page("continue")
        self._keep_outline()
        return path

    def _keep_outline(self) -> None:
        """Let the server's cache hold the outline of every edition. It keeps only one, and each takes seconds."""
        cache = self.home / ".course-outline.json"
        with suppress(FileNotFoundError):
            if cache.stat().st_mtime_ns != self._outlines.get("written"):
                self._outlines |= json.loads(cache.read_bytes())
                cache.write_text(json.dumps(self._outlines), "utf-8")
                self._outlines["written"] = cache.stat().st_mtime_ns

    def _ask_page(self, act: str, **arguments):
        shown = self._open and {"path": self._open, "text": (self.folder / self._open).read_text("utf-8")}
        reply = self._page.ask({"act": act, "open": shown, **arguments})
        assert "error" not in reply, reply["error"]
        return reply.get("result")

    def _execute(self, code: str):
        if not self._has_kernel:
            self._kernels.tell({"notebook": str(self.folder / self._open)})
            self._has_kernel = True
        return self._kernels.ask({"code": code})

    @contextmanager
    def _cells(self):
        path = self.folder / self._open
        notebook = json.loads(path.read_bytes())
        notebook["metadata"]["superlearner"] = self._ask_page("stamp")
        yield notebook["cells"]
        path.write_text(json.dumps(notebook), "utf-8")


def _index(cells, text: str) -> int | None:
    return next((index for index, cell in enumerate(cells) if text in "".join(cell["source"])), None)
