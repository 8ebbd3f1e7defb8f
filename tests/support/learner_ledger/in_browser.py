"""Places in Chromium: `superlearner lab`, and the static site. Nothing is saved except as a learner would save it."""

import base64
import json
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path, PurePosixPath
from urllib.parse import unquote, urlsplit

from superlearner.teaching.site.build import build_site, published_notebook
from tests.support.learner_ledger import course, machine
from tests.support.pace import scaled
from tests.support.teaching import work_archives
from tests.support.teaching.course_lab import running_lab
from tests.support.views.lab import browser_page
from tests.support.views.static import served

#: Seconds after which an edit must be on the disk. A lesson pauses for at most 20, JupyterLab's own autosave for 120.
SAVED_WITHIN = 30
#: Milliseconds for any step, such as starting Python.
PATIENCE = 120_000

PANEL = "jupyterapp.shell.currentWidget"
#: Selects a cell and acts on it in one step, because Continue moves the selection and the focus a little later.
ON_CELL = f"""async ({{ text, command, source }}) => {{
    const notebook = {PANEL}.content;
    const index = notebook.widgets.findIndex(cell => cell.model.sharedModel.getSource().includes(text));
    if (index < 0) return null;
    notebook.deselectAll();
    notebook.activeCellIndex = index;
    const {{ model }} = notebook.widgets[index];
    const done = command && jupyterapp.commands.execute(command);
    if (source) notebook.widgets[index].model.sharedModel.setSource(source);
    await done;
    return model.outputs?.toJSON() ?? [];
}}"""
CLOSE_ALL = """async keep => {
    for (const panel of [...jupyterapp.shell.widgets("main")]) {
        if (!panel.context || panel.context.path === keep) continue;
        await panel.context.ready;
        if (panel.context.model.dirty) await panel.context.save();
        if (panel.sessionContext.session) await panel.sessionContext.shutdown();
        panel.dispose();
    }
}"""
RENAME = """async ([path, target, folders]) => {
    const { contents } = jupyterapp.serviceManager;
    for (const folder of folders) {
        await contents.get(folder).catch(() => contents.save(folder, { type: "directory", format: "json" }));
    }
    await contents.rename(path, target);
}"""
DUPLICATE = """async ([path, target]) => {
    const { contents } = jupyterapp.serviceManager;
    await contents.rename((await contents.copy(path, "")).path, target);
}"""
IS_REFUSED = """paths => jupyterapp.serviceManager.contents.rename(...paths).then(
    () => false, error => error.response?.status === 409)"""
STORE = """([path, content]) =>
    jupyterapp.serviceManager.contents.save(path, { type: "file", format: "base64", content })"""
WATCH_OPENING = """() => {
    window.lastOpened = undefined;
    jupyterapp.commands.commandExecuted.connect(function opened(commands, { id, args }) {
        if (id !== "docmanager:open") return;
        commands.commandExecuted.disconnect(opened);
        window.lastOpened = args.path;
    });
}"""
READ_TEXT = (
    """async path => (await fetch(await jupyterapp.serviceManager.contents.getDownloadUrl(path))).text()"""
)
READ_NOTEBOOKS = """async () => {
    const { contents } = jupyterapp.serviceManager;
    // The format of `contents.get` depends on who has written the file.
    const json = async path => (await fetch(await contents.getDownloadUrl(path), { cache: "no-store" })).json();
    const files = {};
    const read = async folder => {
        for (const { path, type } of (await contents.get(folder, { content: true })).content) {
            if (type === "directory") await read(path);
            else if (path.endsWith(".ipynb")) files[path] = await json(path);
        }
    };
    await read("");
    return files;
}"""


@contextmanager
def lab(home: Path):
    with machine.environment(home), browser_page() as page:
        yield Lab(home, page.context.browser)


@contextmanager
def site(home: Path):
    build_site(home / "site", [course.write_lesson(home / "lessons", 0)], record=False)
    with served(home) as server, browser_page() as page:
        yield Site(home, page.context.browser, f"http://127.0.0.1:{server.server_port}/site/")


class Page:
    """The part of a `Place` that is the same in every JupyterLab."""

    page = None
    _open: str | None = None

    def open(self, path: str) -> None:
        self._command("docmanager:open", path=path, factory="Notebook")
        self._wait_for(path)
        self._open = path

    def close(self) -> None:
        self.page.evaluate(CLOSE_ALL, None)
        self._open = None

    def write(self, cell: str, source: str, *, above: str) -> None:
        if self._on_cell(cell, source=source) is None:
            assert self._on_cell(above, command="notebook:insert-cell-above", source=source) is not None

    def delete(self, cell: str) -> None:
        assert self._on_cell(cell, command="notebook:delete-cell") is not None

    def run(self, cell: str) -> str:
        outputs = self._on_cell(cell, command="notebook:run-cell")
        return "\n".join(
            "".join(one.get("text") or one.get("data", {}).get("text/plain", "")) for one in outputs
        )

    def take_fresh_copy(self) -> None:
        before = self.notebooks()
        self.page.get_by_role("button", name="Get a fresh copy of this lesson").click()
        self.page.locator(".sl-reset", has_text="Your fresh copy").get_by_role("link").click()
        [made] = self.notebooks().keys() - before.keys()
        self._wait_for(made)
        self.page.evaluate(CLOSE_ALL, self._open)

    def rename(self, path: str, new: str) -> None:
        folders = [str(folder) for folder in reversed(PurePosixPath(new).parents[:-1])]
        self.page.evaluate(RENAME, [path, new, folders])
        if self._open == path:
            self._open = new

    def duplicate(self, path: str, new: str) -> None:
        self.page.evaluate(DUPLICATE, [path, new])

    def is_refused(self, path: str, taken: str) -> bool:
        return self.page.evaluate(IS_REFUSED, [path, taken])

    def overwrite(self, content: bytes) -> None:
        self.page.evaluate(f"{PANEL}.context.save()")
        self._write_file(self._open, content)
        self.page.evaluate("dispatchEvent(new Event('focus'))")
        self.page.evaluate(f"{PANEL}.context.save().catch(console.warn)")  # it waits for its turn

    def remove(self, path: str) -> None:
        self.page.evaluate("path => jupyterapp.serviceManager.contents.delete(path)", path)

    def restore(self) -> None:
        self.page.locator(f".sl-course-notebook[data-key='{course.NAME}']").dispatch_event("click")
        self.page.get_by_role("button", name="Get a fresh copy").click()
        self._wait_for(course.NOTEBOOK)
        self.close()

    def download(self) -> dict[str, bytes]:
        return work_archives.download_work(self.page)

    def import_(self, files: dict[str, bytes]) -> str:
        return work_archives.import_work(self.page, work_archives.zipped(files))

    def continued(self) -> str:
        button = self.page.locator(".sl-course-continue[data-key=continue]", has_text="lesson 50")
        self.page.evaluate(WATCH_OPENING)
        button.click()
        path = self.page.wait_for_function("window.lastOpened").json_value()
        self._wait_for(path)
        self.page.evaluate(CLOSE_ALL, self._open)
        return path

    def _on_cell(self, text: str, **act):
        return self.page.evaluate(ON_CELL, {"text": text, **act})

    def _command(self, id: str, **arguments) -> None:
        self.page.evaluate(
            "async ([id, args]) => { await jupyterapp.commands.execute(id, args); }", [id, arguments]
        )

    def _wait_for(self, path: str) -> None:
        is_shown = f"path => {PANEL}?.context?.path === path && {PANEL}.isRevealed"
        self.page.wait_for_function(is_shown, arg=path)

    def _load(self, context, url: str) -> None:
        context.set_default_timeout(scaled(PATIENCE))
        self.page = context.new_page()
        self.page.goto(url)
        self.page.locator(".sl-course-continue[data-key=continue]").wait_for()

    def _leave(self) -> None:
        """Close the tab when the open notebook is stored, or when it should have been."""
        if self.page is None or self.page.is_closed():
            return
        deadline = time.monotonic() + scaled(SAVED_WITHIN)
        while self._open and not self._is_stored() and time.monotonic() < deadline:
            self.page.wait_for_timeout(200)
        self.page.close()
        self.page = None
        self._open = None

    def _is_stored(self) -> bool:
        shown = self.page.evaluate(f"{PANEL}.context.model.toJSON()")
        stored = self.notebooks()[self._open]
        has_stamp = shown["metadata"].get("superlearner") == stored["metadata"].get("superlearner")
        return has_stamp and course.cells_of(shown) == course.cells_of(stored)


class Lab(Page, machine.Machine):
    """See `Place`."""

    def __init__(self, home: Path, browser) -> None:
        super().__init__(home)
        self._browser = browser
        self._running = ExitStack()

    def start(self) -> str:
        url, _ = self._running.enter_context(running_lab(self.home))
        context = self._running.enter_context(
            self._browser.new_context(viewport={"width": 1366, "height": 650})
        )
        self._load(context, url)
        first = unquote(urlsplit(url).path).removeprefix("/lab/tree/")
        self._wait_for(first)
        self.close()
        return first

    def stop(self) -> None:
        with self._running:
            self._leave()

    def _write_file(self, path: str, content: bytes) -> None:
        (self.folder / path).write_bytes(content)


class Site(Page):
    """See `Place`."""

    def __init__(self, home: Path, browser, url: str) -> None:
        self.home = home
        self.lesson = course.write_lesson(home / "lessons", 0)
        self._browser = browser
        self._url = url
        self._context = None
        config = home / "site/jupyter-lite.json"
        settings = json.loads(config.read_bytes())
        settings["jupyter-config-data"]["exposeAppInBrowser"] = True
        config.write_text(json.dumps(settings), "utf-8")

    def erase(self) -> None:
        if self._context:
            self._context.close()
        self._context = self._browser.new_context(viewport={"width": 1366, "height": 650})

    def publish(self, edition: int) -> None:
        notebook = published_notebook(course.write_lesson(self.home / "lessons", edition))
        (self.home / "site/files" / course.NOTEBOOK).write_text(json.dumps(notebook), "utf-8")

    def start(self) -> None:
        self._load(self._context, f"{self._url}lab/index.html")
        self.close()

    def stop(self) -> None:
        self._leave()

    def _write_file(self, path: str, content: bytes) -> None:
        self.page.evaluate(STORE, [path, base64.b64encode(content).decode()])

    def notebooks(self):
        return self.page.evaluate(READ_NOTEBOOKS)

    def my_code(self, stage: str) -> str:
        """Read the browser's file in this process. Starting another Python in the browser would take many seconds."""
        name = f"progress_code/{course.NAME}.txt"
        path = self.home / "from_browser" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(self.page.evaluate(READ_TEXT, name), "utf-8")
        return machine.my_code(self.lesson, self.home / "from_browser/progress.json", stage)
