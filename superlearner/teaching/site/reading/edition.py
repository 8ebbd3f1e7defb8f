"""Builds the pages with Sphinx, which adds navigation and search."""

import shutil
import subprocess
import sys
from collections.abc import Container, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory

from superlearner._util.assets import asset
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.site.content_names import digest
from superlearner.teaching.site.packages import SiteNotBuilt
from superlearner.teaching.site.reading.page import Page
from superlearner.teaching.site.reading.recording import Recorded
from superlearner.teaching.site.syllabus import by_part
from superlearner.views.web.saved import VIEWERS

_INDEX = """# All lessons

Each lesson is also a notebook, in which you run its experiments and solve its exercises.
The [syllabus](../index.html#syllabus) has their topics and prerequisites.
"""


def write_edition(
    folder: Path,
    lessons: list[Lesson],
    recordings: Mapping[str, Recorded],
    files: Mapping[str, Path],
    *,
    withheld: Container[str] = (),
) -> None:
    """Write a page for each lesson and each puzzle into `folder`. `files` are those that the lessons refer to.

    The pages of the `withheld` lessons do not answer predictions.

    Raises
    ------
    SiteNotBuilt
        If Sphinx fails.
    """
    with TemporaryDirectory(prefix="superlearner-read-") as work:
        source = Path(work) / "source"
        for name, path in files.items():
            for copy in (source / name, folder / name):  # Sphinx finds images, but not files that HTML names
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(path, copy)
        source.mkdir(exist_ok=True)
        pages = {"index": _index(lessons)}
        for lesson in lessons:
            solutions = lesson.name not in withheld
            page = Page(lesson, recordings.get(lesson.name, Recorded()), lessons, solutions=solutions)
            pages[lesson.name] = _sharing_viewers(page.markdown(), folder)
            pages.update(page.puzzle_pages())
        for name, text in pages.items():
            (source / f"{name}.page").write_text(text, "utf-8")
        command = [
            sys.executable,
            "-m",
            "sphinx",
            "--quiet",
            "--conf-dir",
            str(Path(__file__).parent / "theme"),
        ]
        command += ["--doctree-dir", str(Path(work) / "doctrees"), str(source), str(folder)]
        done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode:
        raise SiteNotBuilt(f"Sphinx could not build the lessons' pages: {done.stderr[-1000:]}")


def _index(lessons: list[Lesson]) -> str:
    blocks = [_INDEX]
    for heading, members in by_part(lessons).items():
        names = "\n".join(lesson.name for lesson in members)
        blocks.append(f'```{{toctree}}\n:caption: "{heading}"\n:titlesonly:\n:maxdepth: 1\n\n{names}\n```\n')
    return "\n".join(blocks)


def _sharing_viewers(page: str, folder: Path) -> str:
    """Move the viewers' code into files, so that a browser loads each once."""
    for script in map(asset, VIEWERS.values()):
        name = f"_static/viewer-{digest(script.encode())}.js"
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(script, "utf-8")
        # A module runs once, after the page is parsed.
        page = page.replace(f"<script>{script}</script>", f'<script type="module" src="{name}"></script>')
    return page
