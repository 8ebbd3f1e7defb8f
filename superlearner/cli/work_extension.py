"""The Jupyter server extension behind the Course panel, "Download my work" and "Import work".

The page packs and merges the files, with the static site's code, and transfers them through Jupyter's contents API.
This adds what that API lacks: which files are the learner's work, the outline of the course, and the progress file
and the judged code, which are outside its root.

`superlearner.teaching` is imported with the first request, so that it does not delay the server's start. That happens
on the event loop: two threads that import it concurrently may see its modules half initialised.
"""

import asyncio
import os
from dataclasses import asdict
from pathlib import Path
from typing import Any

from jupyter_server.auth.decorator import authorized
from jupyter_server.base.handlers import APIHandler
from jupyter_server.utils import url_path_join
from tornado.web import HTTPError, authenticated

from superlearner._util.container import on_binder
from superlearner.errors import SuperlearnerError


class WorkHandler(APIHandler):
    """Requires the same permissions as the contents API."""

    auth_resource = "contents"
    #: These requests must not postpone the shutdown of an idle server.
    _track_activity = False


class FilesHandler(WorkHandler):
    """Lists the learner's folder."""

    def initialize(self, root: Path, folder: Path) -> None:
        """Take the server's root, and the learner's folder in it."""
        self._root = root
        self._folder = folder

    @authenticated
    @authorized
    async def get(self) -> None:
        """Send the learner's files, the untouched ones, and new files elsewhere."""
        from superlearner.teaching.learner.work_files import changed_outside, classify

        work, untouched = await asyncio.to_thread(classify, self._folder)
        outside = []
        if on_binder():  # elsewhere, nothing deletes them
            started = self.settings["started"].timestamp()
            outside = await asyncio.to_thread(changed_outside, self._folder, self._root, started)
        await self.finish({"work": work, "untouched": untouched, "outside": outside})


class CourseHandler(WorkHandler):
    """Sends the outline of the course."""

    def initialize(self, folder: Path, lock: asyncio.Lock) -> None:
        """Take the learner's folder, and a lock with which concurrent requests read the lessons only once."""
        self._folder = folder
        self._lock = lock

    @authenticated
    @authorized
    async def get(self) -> None:
        """Send the lessons whose notebooks are in the folder."""
        from superlearner.cli.course_outline import cached_outline

        try:
            async with self._lock:
                outline = await asyncio.to_thread(cached_outline, self._folder)
        except SuperlearnerError as error:
            raise HTTPError(500, str(error)) from error
        await self.finish(dict(outline))


class CopiesHandler(WorkHandler):
    """Lists the copies of the lessons, and makes fresh ones."""

    def initialize(self, folder: Path) -> None:
        """Take the learner's folder."""
        self._folder = folder

    @authenticated
    @authorized
    async def get(self) -> None:
        """Send what the page needs to find each lesson's current copy."""
        from superlearner.cli.course_outline import listed_copies

        await self.finish(asdict(await asyncio.to_thread(listed_copies, self._folder)))

    @authenticated
    @authorized
    async def post(self) -> None:
        """Write a fresh copy of ``lesson`` under an unused name, and send that name."""
        from superlearner.teaching.learner.notebook_copies import fresh_notebook

        body = self.get_json_body()
        lesson = str(body.get("lesson")) if isinstance(body, dict) else ""
        try:
            path = await asyncio.to_thread(fresh_notebook, lesson, self._folder)
        except SuperlearnerError as error:
            raise HTTPError(500, "%s", error) from error
        if path is None:
            raise HTTPError(404, "that lesson is not installed, so no copy was made")
        await self.finish({"path": path.name})


class ProgressHandler(WorkHandler):
    """Reads and replaces the progress file."""

    @authenticated
    @authorized
    async def get(self) -> None:
        """Send the content of the file."""
        from superlearner.teaching.learner.progress import ProgressFile

        await self.finish(await asyncio.to_thread(ProgressFile().content))

    @authenticated
    @authorized
    async def put(self) -> None:
        """Replace the content ``old`` by ``new``."""
        from superlearner.teaching.learner.progress import ProgressFile, is_valid

        body = self.get_json_body()
        if not isinstance(body, dict) or not is_valid(body.get("new")):
            raise HTTPError(400, "the progress is damaged, and was not saved")
        if not await asyncio.to_thread(ProgressFile().compare_and_set, body.get("old"), body["new"]):
            raise HTTPError(409, "a notebook saved progress at the same time")
        await self.finish({})


class WatchedHandler(WorkHandler):
    """Says whether a teacher sees this user's progress. That ends when they open the class view themselves."""

    @authenticated
    @authorized
    async def get(self) -> None:
        """Send ``watched``."""
        from superlearner.teaching.learner.class_copy import is_watched

        await self.finish({"watched": await asyncio.to_thread(is_watched)})


class CodeHandler(WorkHandler):
    """Reads the code that checks have judged, and adds imported versions to it."""

    @authenticated
    @authorized
    async def get(self) -> None:
        """Send the content of each lesson's file."""
        from superlearner.teaching.learner.checked_code import CheckedCode
        from superlearner.teaching.learner.progress import Progress

        await self.finish(await asyncio.to_thread(CheckedCode(Progress()).contents))

    @authenticated
    @authorized
    async def post(self) -> None:
        """Add the versions in ``content`` to those of ``lesson``."""
        from superlearner.teaching.learner.checked_code import LESSON_NAME, CheckedCode
        from superlearner.teaching.learner.progress import Progress

        match self.get_json_body():
            case {"lesson": str(lesson), "content": str(content)} if LESSON_NAME.fullmatch(lesson):
                await asyncio.to_thread(
                    CheckedCode(Progress()).merge, lesson, content.encode(errors="replace")
                )
            case _:
                raise HTTPError(400, "a file in progress_code does not belong to a lesson, and was not saved")
        await self.finish({})


def _jupyter_server_extension_points() -> list[dict[str, str]]:
    return [{"module": __name__}]


def _load_jupyter_server_extension(server: Any) -> None:
    named = os.environ.get("SUPERLEARNER_WORK_DIR")
    if not named:
        return
    root = Path(server.root_dir).resolve()
    folder = (root / Path(named).expanduser()).resolve()
    if not folder.is_relative_to(root):
        server.log.warning(
            'The Course panel and "Download my work" are off: SUPERLEARNER_WORK_DIR must be inside %s.', root
        )
        return
    settings = server.web_app.settings
    settings.setdefault("page_config_data", {})["superlearnerWork"] = {
        "prefix": "".join(f"{part}/" for part in folder.relative_to(root).parts),
        "binder": on_binder(),
        "idleSeconds": server.kernel_manager.cull_idle_timeout,
        "hasClass": bool(os.environ.get("SUPERLEARNER_CLASS_DIR")),
    }
    base = url_path_join(settings["base_url"], "superlearner-work")
    routes = [
        (f"{base}/files", FilesHandler, {"root": root, "folder": folder}),
        (f"{base}/course", CourseHandler, {"folder": folder, "lock": asyncio.Lock()}),
        (f"{base}/copies", CopiesHandler, {"folder": folder}),
        (f"{base}/progress", ProgressHandler),
        (f"{base}/watched", WatchedHandler),
        (f"{base}/code", CodeHandler),
    ]
    server.web_app.add_handlers(".*$", routes)
