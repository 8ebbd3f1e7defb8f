"""Record a release: its public surface, its notebooks, and one sample of each kind of stored data.

``python -m tests.support.released.record VERSION`` writes the folder ``tests/released/VERSION``.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from superlearner.teaching.definition.exercise_script import standalone
from superlearner.views.text.sentences import SENTENCES
from tests.support.released.browser_storage import record_storage
from tests.support.released.saved_notebook import save_notebook
from tests.support.released.searches import find_failures
from tests.support.released.stored import URL, dask_cluster, kill_everything, running, s3_bucket
from tests.support.released.surface import read_surface
from tests.support.teaching.solved_lessons import COURSE, solutions

RELEASED = Path(__file__).parents[2] / "released"
PYTHON = f"{sys.version_info.major}.{sys.version_info.minor}"
LESSON = "01_a_process_that_dies"

CANVAS_EXPORT = """\
Student,ID,SIS User ID,SIS Login ID,Section,Quiz (501),Lab 1 (502)
    Points Possible,,,,,10.00,1.00
"Lee, Ann",4711,s1,ann,A,8.00,
"Ray, Bob",4712,s2,bob,A,EX,
"Roth, Zoë",4713,s3,zoe,A,9.50,
"""

PACK_WORK = """
import { readFileSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { pack } from "./site/work/archive.js";

const [target, ...paths] = process.argv.slice(1);
const archive = await pack(new Map(paths.map((path) => [basename(path), new Uint8Array(readFileSync(path))])));
writeFileSync(target, new Uint8Array(await archive.arrayBuffer()));
"""


def record(folder: Path) -> None:
    """Write everything that is recorded of a release into a new folder."""
    folder.mkdir()
    surface = read_surface()
    surface["events"] = [text for text in surface["events"] if is_kind(text)]
    (folder / "surface.json").write_text(as_lines(surface), encoding="utf-8")
    record_state(folder)
    record_bucket(folder)
    record_folder(folder)
    record_lesson_packages(folder)
    record_marks(folder)
    record_work(folder)
    record_storage(folder / "browser_storage.json")
    save_notebook(folder / "saved.ipynb")
    (folder / "tokens.json").write_text(json.dumps(find_failures(), indent=1) + "\n")
    shutil.copytree(
        RELEASED.parents[1] / "notebooks", folder / "notebooks", ignore=shutil.ignore_patterns(".*")
    )
    solved = {lesson: solutions(lesson) for lesson in COURSE}
    (folder / "solutions.json").write_text(json.dumps(solved, indent=1) + "\n")
    commit = subprocess.run(
        ["git", "rev-parse", "--short", "HEAD"], cwd=RELEASED, capture_output=True, text=True, check=False
    )
    recorded = {"commit": commit.stdout.strip(), "python": PYTHON}
    (folder / "recorded.json").write_text(json.dumps(recorded) + "\n")


def record_state(folder: Path) -> None:
    """Run `write_state.py` beside a cluster, and keep what is there when every process has been killed."""
    with tempfile.TemporaryDirectory() as directory:
        state = Path(directory)
        with running(state):
            write_state({}, folder / "progress.csv", SUPERLEARNER_PROGRESS=str(folder / "progress.json"))
            kill_everything()
        shutil.copytree(state, folder / "state", ignore=shutil.ignore_patterns("lock", "*.lock"))
    for lock in folder.glob(".*.lock"):
        lock.unlink()


def record_bucket(folder: Path) -> None:
    """Do the same with a Dask cluster that keeps its state in S3. Each object becomes a file."""
    with s3_bucket() as (bucket, options):
        with dask_cluster() as address:
            write_state({"target": address, "state_dir": URL, "storage_options": options})
        for key in bucket.keys(""):
            (path := folder / "bucket" / key).parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(b"".join(bucket.download(key)))


def record_folder(folder: Path) -> None:
    """Keep what ``sl.Cluster(state_dir=)`` leaves when it is closed."""
    with tempfile.TemporaryDirectory() as directory:
        run_program("write_folder.py", directory)
        shutil.copytree(directory, folder / "folder", ignore=shutil.ignore_patterns("lock", "*.lock"))


def record_lesson_packages(folder: Path) -> None:
    """Pack the lesson that ``lessons new`` writes, with and without its solutions."""
    with tempfile.TemporaryDirectory() as directory:
        lessons("new", "A full queue", cwd=directory)
        (lesson,) = Path(directory, "lessons").iterdir()
        lessons("pack", lesson, "--with-solutions", "--output", folder / "lesson.zip", cwd=directory)
        lessons("pack", lesson, "--without-solutions", "--output", folder / "assignment.zip", cwd=directory)


def record_marks(folder: Path) -> None:
    """Mark a correct solution, a wrong one and an untouched notebook; then the first two again, for Canvas."""
    correct = standalone(COURSE[LESSON], "counter")
    with tempfile.TemporaryDirectory() as directory:
        handed_in = Path(directory, "class")
        handed_in.mkdir()
        (handed_in / "ann.py").write_text(correct, encoding="utf-8")
        (handed_in / "bob.py").write_text(correct.replace("+ 1", "+ 2"), encoding="utf-8")
        shutil.copy(RELEASED.parents[1] / "notebooks" / f"{LESSON}.ipynb", handed_in / "zoë.ipynb")
        lessons("grade", LESSON, "class", "--gradebook", folder / "marks.csv", cwd=directory)

        roster = folder / "roster"
        (roster / "submissions").mkdir(parents=True)
        shutil.copy(handed_in / "ann.py", roster / "submissions/leeann_4711_90211_work.py")
        shutil.copy(handed_in / "bob.py", roster / "submissions/raybob_4712_90212_work.py")
    (roster / "export.csv").write_text(CANVAS_EXPORT, encoding="utf-8")
    options = ["--roster", "export.csv", "--column", "Lab 1", "--gradebook", "upload.csv"]
    lessons("grade", LESSON, "submissions", *options, cwd=str(roster))
    shutil.rmtree(roster / "submissions")


def record_work(folder: Path) -> None:
    """Pack a solved notebook and the progress file, with the code of the site's "Download my work"."""
    notebook = json.loads((RELEASED.parents[1] / "notebooks" / f"{LESSON}.ipynb").read_bytes())
    solved = solutions(LESSON)
    for cell in notebook["cells"]:
        cell["source"] = solved.get(cell["id"], cell["source"])
    with tempfile.TemporaryDirectory() as directory:
        saved = Path(directory, f"{LESSON}.ipynb")
        saved.write_text(json.dumps(notebook), encoding="utf-8")
        files = [folder / "work.zip", saved, folder / "progress.json"]
        subprocess.run(
            ["node", "--input-type=module", "--eval", PACK_WORK, *files],
            cwd=RELEASED.parents[1] / "superlearner/frontend",
            check=True,
        )


def lessons(*arguments: str | Path, cwd: str) -> None:
    subprocess.run([sys.executable, "-m", "superlearner", "lessons", *arguments], cwd=cwd, check=True)


def write_state(connect: Mapping[str, Any], *export: Path, **variables: str) -> None:
    run_program("write_state.py", json.dumps(connect), *export, **variables)


def run_program(name: str, *arguments: str | Path, **variables: str) -> None:
    subprocess.run(
        [sys.executable, "-", *arguments],
        input=(RELEASED / name).read_bytes(),
        cwd="/",  # code pickled by value records its working directory
        env=os.environ | variables,
        check=True,
    )


def is_kind(text: str) -> bool:
    """Return whether a string is a kind of event, which is the case if the views have a sentence for it.

    >>> is_kind("node_lost"), is_kind("least_loaded")
    (True, False)
    """
    return text in SENTENCES and "/" not in text


def as_lines(surface: Mapping[str, Any]) -> str:
    """Return the surface as JSON with a line for each name, so that two releases can be compared by eye."""
    kinds = []
    for kind, found in surface.items():
        if isinstance(found, dict):
            lines = ",\n".join(f"  {json.dumps(name)}: {json.dumps(value)}" for name, value in found.items())
            kinds.append(f" {json.dumps(kind)}: {{\n{lines}\n }}")
        else:
            lines = ",\n".join(f"  {json.dumps(value)}" for value in found)
            kinds.append(f" {json.dumps(kind)}: [\n{lines}\n ]")
    return "{\n" + ",\n".join(kinds) + "\n}\n"


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as runtime:
        os.environ["SUPERLEARNER_RUNTIME_DIR"] = (
            runtime  # do not connect to a cluster that is already running
        )
        record(RELEASED / sys.argv[1])
