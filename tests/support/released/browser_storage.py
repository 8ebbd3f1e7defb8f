"""What the site keeps in a learner's browser: recorded in Chromium, and given back to a later site."""

import json
import tempfile
import time
from pathlib import Path
from typing import Any

from superlearner.teaching import Progress
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.site.build import build_site
from superlearner.teaching.site.links import notebook_url
from tests.support.teaching.work_archives import MANIFEST, import_work, zipped
from tests.support.views.lab import browser_page
from tests.support.views.static import served

LESSON = "06_memory_that_survives"
#: What the learner has typed into the first cell of that lesson.
TYPED = "# written on the released site"
#: What else the learner has stored.
FILES = {"data/été 100%41.bin": bytes(range(256)), "notes.txt": "é\r\n".encode()}
#: The last part of the site's address, after which JupyterLite names its database.
FOLDER = "site"


def record_storage(target: Path) -> None:
    """Build the site, work on it, and write the browser's storage to `target`."""
    lesson = find_lesson(LESSON)
    with tempfile.TemporaryDirectory() as directory:
        build_site(Path(directory, FOLDER), [lesson], record=False)
        progress = Progress(Path(directory, "progress.json"))
        progress.checked(LESSON, "next", "passed")
        with served(Path(directory)) as server, browser_page() as page:
            page.set_default_timeout(120_000)
            page.goto(f"http://127.0.0.1:{server.server_port}/{FOLDER}/{notebook_url(lesson)}")
            page.locator(".jp-CodeCell .cm-content").first.click()
            page.keyboard.press("Control+a")
            page.keyboard.insert_text(TYPED)
            work = zipped(MANIFEST | FILES | {"progress.json": progress.path.read_bytes()})
            message = import_work(page, work)
            assert message.startswith("Imported 2 files"), message
            deadline = time.monotonic() + 120
            while TYPED not in json.dumps(state := page.context.storage_state(indexed_db=True)):
                assert time.monotonic() < deadline, "the notebook was not saved"
                page.wait_for_timeout(500)
    (stored,) = state["origins"]
    del stored["origin"]
    target.write_text(json.dumps(stored) + "\n", encoding="utf-8")


def storage_state(recorded: Path, origin: str) -> dict[str, Any]:
    """Return a recorded storage as Playwright's state of a browser that has visited `origin`."""
    return {"cookies": [], "origins": [json.loads(recorded.read_bytes()) | {"origin": origin}]}
