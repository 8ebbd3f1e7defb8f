"""Lessons that are shared without their solutions: nothing of them is left, and everything else still works."""

import ast
import asyncio
import gzip
import hashlib
import io
import itertools
import json
import re
import shutil
import zipfile
from pathlib import Path
from unittest import mock

import nbformat
import pytest
from click.testing import CliRunner
from nbclient import NotebookClient

from superlearner.cli.lessons import lessons
from superlearner.teaching import Exercise, Mistake, Prediction
from superlearner.teaching.authoring import build
from superlearner.teaching.authoring.assignment import without_solutions, without_written_solutions
from superlearner.teaching.authoring.mistake_examples import mistakes_with_examples, without_examples
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.authoring.package import pack
from superlearner.teaching.authoring.spoilers import answers, give_aways, reveals, solution_lines
from superlearner.teaching.authoring.used_files import unused_files
from superlearner.teaching.authoring.withheld_walkthroughs import without_walkthroughs
from superlearner.teaching.definition.course import REAL_ONLY, added_folder
from superlearner.teaching.definition.exercise_script import run_source, standalone, worked_solution
from superlearner.teaching.definition.lesson import (
    InvalidLesson,
    Lesson,
    NoWorkedSolution,
    find_lessons,
)
from superlearner.teaching.definition.lesson_files import (
    LESSONS_VARIABLE,
    RECORDINGS,
    files_in,
    notebook_files,
    prepare_scratch,
)
from superlearner.teaching.definition.notebook import render
from superlearner.teaching.definition.walkthroughs import walkthroughs_of
from superlearner.teaching.definition.withheld_choices import usual_result
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.questions import Questions
from superlearner.teaching.site.build import build_site
from superlearner.teaching.site.reading.page import Page
from superlearner.teaching.site.reading.recording import Recorded
from superlearner.testing import VirtualCluster
from tests.support.teaching.lesson_kit import untouched_verdicts, verdicts

COURSE = {lesson.name: lesson for lesson in find_lessons(Path(__file__).parents[3] / "lessons")}
WITH_EXERCISES = [lesson for lesson in COURSE.values() if answers(lesson)]
#: Pieces of the protocol template's solution and of its mistakes' examples.
SECRETS = (
    b'if version > node["version"]',
    b'node["version"] = version',
    b"version[0] >",
    b"Versions are totally ordered",
)
ANSWER = "Versions are totally ordered."


@pytest.fixture
def own(tmp_path, monkeypatch):
    monkeypatch.delenv(LESSONS_VARIABLE, raising=False)
    monkeypatch.chdir(tmp_path)
    return Lesson(create_lesson("Replicas", protocol=True))


def run(*arguments):
    result = CliRunner().invoke(lessons, arguments)
    assert result.exit_code == 0, result.output
    return result.output


def unpacked(name: str, content: bytes):
    """Yield a file, and everything that is compressed in it."""
    yield name, content
    if content.startswith(b"\x1f\x8b"):
        yield from unpacked(name, gzip.decompress(content))
    elif content.startswith(b"PK\x03\x04"):
        with zipfile.ZipFile(io.BytesIO(content)) as archive:
            for member in archive.namelist():
                yield from unpacked(f"{name}/{member}", archive.read(member))


def with_secrets(paths) -> list[str]:
    """Return the files that have any of `SECRETS`: as it is, in JSON, in HTML or in a recorded run."""
    found = []
    for path in paths:
        for name, content in unpacked(path.name, path.read_bytes()):
            text = content.replace(b'\\"', b'"')
            shown = name.endswith((".html", ".json")) and reveals(
                text.decode(), set(map(bytes.decode, SECRETS))
            )
            if shown or any(secret in text for secret in SECRETS):
                found.append(name)
    return found


def test_a_package_has_no_trace_of_the_solution(own):
    (own.folder / "solved.ipynb").write_text(render(own, solution=True))
    run("pack", "50", "--with-solutions", "--output", "whole.zip")
    assert len(with_secrets([Path("whole.zip")])) == 2

    assert run("pack", "50", "--without-solutions").strip().endswith("50_replicas.zip")
    assert with_secrets([Path("50_replicas.zip")]) == []


def test_packing_needs_a_choice_about_the_solutions(own):
    before = set(Path().iterdir())
    done = CliRunner().invoke(lessons, ["pack", "50"])
    assert done.exit_code == 2
    assert re.search(
        rf"of {own.name}; nothing was written.*--without-solutions.*--with-solutions", done.stderr
    )
    assert set(Path().iterdir()) == before


class Downloading(Exception):
    """The site's lessons are ready, and its build would go on for minutes."""


def on_site(monkeypatch, *arguments) -> dict[str, bool]:
    """Return whether `lessons site` gives the browser each lesson with its solutions."""
    pytest.importorskip("jupyterlite_pyodide_kernel")

    def add_packages(_place, _kernel, folders, _syllabus):
        raise Downloading({folder.name: "BEGIN SOLUTION" in Lesson(folder).text() for folder in folders})

    monkeypatch.setattr("superlearner.teaching.site.build.unpack_runtime", mock.Mock())
    monkeypatch.setattr("superlearner.teaching.site.build.add_packages", add_packages)
    with pytest.raises(Downloading) as caught:
        CliRunner().invoke(lessons, ["site", *arguments, "--no-record"], catch_exceptions=False)
    return caught.value.args[0]


@pytest.mark.slow
def test_the_pages_workflow_withholds_the_solutions_of_own_and_edited_lessons(seats, monkeypatch):
    workflow = Path(__file__).parents[3] / ".github/workflows/pages.yml"
    [arguments] = re.findall(r"superlearner lessons site (.*)", workflow.read_text("utf-8"))
    Path("build/manual").mkdir(parents=True)
    Path("build/manual/index.html").touch()
    published, edited = COURSE["02_someone_is_watching"], COURSE["08_where_should_it_live"]
    edited = Lesson(shutil.copytree(edited.folder, seats.folder.with_name(edited.name)))
    append(edited, "A remark of my own.")
    course = [published, edited, seats]
    monkeypatch.setattr("superlearner.teaching.definition.lesson.all_lessons", lambda: course)

    assert on_site(monkeypatch, *arguments.split()) == {one.name: one is published for one in course}
    assert all(on_site(monkeypatch, "public", "--with-solutions").values())
    assert not any(on_site(monkeypatch, "public", "--without-solutions").values())


@pytest.mark.slow
def test_files_that_a_lesson_does_not_use_are_refused_until_they_are_moved_or_named(seats):
    strays = ["data/a.csv", "last_year.zip", "marks.csv", "solution.py"]
    (seats.folder / "data").mkdir()
    for name in strays:
        (seats.folder / name).write_text("Ann, 1")
    append(seats, "Hand in solution.py.")
    done = CliRunner().invoke(lessons, ["pack", seats.name, "--without-solutions"])
    assert f"neither names nor imports {', '.join(strays)}, which students would get" in str(done.exception)
    assert not list(Path().glob("*.zip"))

    for name in strays[1:]:
        (seats.folder / name).rename(name)
    edit(seats.folder / "check.py", "QUESTIONS = (", "# Students need data/.\nQUESTIONS = (")
    listed = run("pack", seats.name, "--without-solutions").split()[4:-1]
    with zipfile.ZipFile(f"{seats.name}.zip") as archive:
        assert [f"{seats.name}/{name}" for name in listed] == archive.namelist()
    assert {"check.py", "data/a.csv", "lesson.md", RECORDINGS} <= set(listed)


def test_a_file_is_used_if_a_loaded_module_leads_to_it(tmp_path):
    files = {
        "lesson.md": "![A queue](figures/queue.svg)\n# import starter",
        "check.py": "from rules import (\n    late,\n)",
        "drill.py": "import goals",
        "rules/late.py": "from .times import NOON\nLIMITS = 'limits.json'",
        "rules/draft.py": "import old",
    }
    others = "figures/queue.svg figures/key.svg starter.py goals.py rules/__init__.py rules/times.py limits.json old.py"
    for name, text in (files | dict.fromkeys(others.split(), "")).items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    assert unused_files(tmp_path) == ["figures/key.svg", "old.py", "rules/draft.py"]


@pytest.mark.parametrize("lesson", COURSE.values(), ids=COURSE)
def test_the_course_has_no_unused_file(lesson):
    assert unused_files(lesson.folder) == []


def test_files_that_only_a_solution_uses_are_withheld(seats, tmp_path):
    for name in ("worked.py", "results.csv"):
        (seats.folder / name).write_text("1")
    append(
        seats, "### BEGIN SOLUTION\nSee results.csv.\n```{code-cell}\nimport worked\n```\n### END SOLUTION"
    )
    assert not contents(without_solutions(seats, tmp_path / "copies")).keys() & {"worked.py", "results.csv"}


@pytest.mark.slow
@pytest.mark.parametrize("what", ["exercise", "prediction", "written answer"])
def test_a_constant_that_repeats_an_answer_is_refused_until_it_is_removed(seats, what):
    append(seats, f"<!-- BEGIN SOLUTION -->\n*{ANSWER}*\n<!-- END SOLUTION -->")
    solution = ast.unparse(ast.parse(seats.solution("hall")))  # with other quotation marks
    answer = {"exercise": solution, "prediction": WHY, "written answer": ANSWER}[what]
    constant = f"NOTE = ({answer[:15]!r}\n    {answer[15:]!r})\n"
    edit(seats.folder / "check.py", "QUESTIONS = (", f"{constant}QUESTIONS = (")
    with pytest.raises(InvalidLesson, match=rf"check\.py gives away the {what}"):
        pack(Lesson(seats.folder), Path("seats.zip"), solutions=False)
    assert not Path("seats.zip").exists()
    edit(seats.folder / "check.py", constant, "")
    assert pack(Lesson(seats.folder), Path("seats.zip"), solutions=False).warnings == []


@pytest.mark.parametrize(
    "name", ["lesson.md~", "#lesson.md#", "lesson.md.bak", "lesson.md.orig", "lesson.BAK", "lesson.md.old"]
)
@pytest.mark.slow_after(1)
def test_an_editors_backup_is_left_out(own, name):
    shutil.copy(own.folder / "lesson.md", own.folder / name)
    run("pack", "50", "--without-solutions")
    assert with_secrets([Path("50_replicas.zip")]) == []


def test_a_copy_with_another_suffix_is_refused(own, tmp_path):
    shutil.copy(own.folder / "lesson.md", own.folder / "lesson.md.copy")
    with pytest.raises(InvalidLesson, match=r"lesson\.md\.copy:.*move this file out"):
        without_solutions(own, tmp_path / "copies")


@pytest.mark.slow
def test_an_earlier_package_in_the_lessons_folder_is_left_out(own):
    run("pack", "50", "--with-solutions", "--output", str(own.folder / "whole.zip"))
    run("pack", "50", "--without-solutions")
    assert with_secrets([Path("50_replicas.zip")]) == []


def test_a_solution_that_only_reorders_the_starter_is_removed(own, tmp_path):
    solution = "### BEGIN SOLUTION\nsave()\nreply()\n### END SOLUTION"
    starter = "### BEGIN STARTER\n# reply()\n# save()\n### END STARTER"
    with (own.folder / "lesson.md").open("a") as file:
        file.write(f"\n```{{code-cell}} ipython3\n{solution}\n{starter}\n```\n")
    text = without_solutions(Lesson(own.folder), tmp_path / "copies").text()
    assert "reply()\nsave()" in text
    assert "save()\nreply()" not in text


def append(lesson: Lesson, text: str) -> None:
    with (lesson.folder / "lesson.md").open("a", encoding="utf-8") as file:
        file.write(f"\n{text}\n")


@pytest.mark.slow
def test_a_marked_solution_is_removed_in_any_cell_and_comment_style(own):
    styles = [
        "### {}",
        "#{}",
        "<!-- {} -->",
        "=== {} ===",
        "% {}",
        "// {}",
        "/* {} */",
        "> **{}**",
        "[//]: # ({})",
    ]
    cells = ["{}", "```python\n{}\n```", "```{{raw-cell}}\n{}\n```", "```{{code-cell}}\n{}\n```"]
    (own.folder / "answer.svg").write_text(ANSWER)
    for style, cell, case in itertools.product(styles, cells, [str.upper, str.lower]):
        begin, end = (style.format(case(f"{edge} solution")) for edge in ("begin", "end"))
        append(own, cell.format(f"# Why?\n{begin}\n# {ANSWER}\n{end}\n# Go on."))
    append(own, "Write `### BEGIN SOLUTION`.\n\n### BEGIN SOLUTION\n![Order](answer.svg)\n### END SOLUTION")
    run("pack", "50", "--without-solutions")
    assert with_secrets([Path("50_replicas.zip")]) == []
    with zipfile.ZipFile("50_replicas.zip") as package:
        text = package.read("50_replicas/lesson.md").decode().replace("\r", "")
    assert text.count("# Why?\n# Go on.") == len(styles) * len(cells) * 2


@pytest.mark.slow_after(2)
@pytest.mark.parametrize(
    "text",
    [
        "### BEGIN SOLUTION\nYes.",
        "### END SOLUTION",
        "### BEGIN SOLUTON\nYes.\n### END SOLUTON",
        "### BEGIN SOLUTION\n### BEGIN SOLUTION\n### END SOLUTION",
        "Why? <!-- begin solution --> Yes. <!-- end solution -->",
        "=== BEGIN MARK SCHEME ===\nYes.\n=== END MARK SCHEME ===",
        "**SOLUTION:** Yes.",
        "```{code-cell}\nx = 1  # SOLUTION\n```",
        "```\n### BEGIN SOLUTION\n```\n### END SOLUTION",
        "### BEGIN SOLUTION\n```{code-cell}\n:tags: [exercise-more]\nx = 1\n```\n### END SOLUTION",
    ],
)
def test_a_marker_that_is_not_understood_is_refused(own, text):
    append(own, text)
    done = CliRunner().invoke(lessons, ["pack", "50", "--without-solutions"])
    assert done.exit_code != 0
    assert "50_replicas/lesson.md:" in done.output + str(done.exception)
    assert not Path("50_replicas.zip").exists()


WHY = "Its supervisor restarted it, and a restarted process starts from init."


@pytest.fixture
def seats(own):
    return Lesson(create_lesson("Seats"))


def edit(path: Path, old: str, new: str) -> None:
    text = path.read_text("utf-8")
    assert old in text
    path.write_text(text.replace(old, new), "utf-8")


def contents(lesson: Lesson) -> dict[str, bytes]:
    return {name: path.read_bytes() for name, path in files_in(lesson.folder).items()}


def test_an_assignment_is_the_same_whatever_a_predictions_answer_is(seats, tmp_path):
    edit(seats.folder / "check.py", f'"{WHY}"', f'"{WHY}", repaired=("kept",)')
    first = without_solutions(seats, tmp_path / "first")
    assert render(first) == render(seats)

    edit(seats.folder / "lesson.md", '"killed", "fresh"', '"killed", "kept"')
    edit(seats.folder / "check.py", f'"{WHY}", repaired=("kept",)', '"It was stored.", repaired=("gone",)')
    assert contents(without_solutions(seats, tmp_path / "second")) == contents(first)


def predicted(lesson: Lesson, choice: str):
    with VirtualCluster() as cluster:
        q = Questions(lesson, Progress(), cluster)
        q.predict("killed", choice)
        with q.experiment("killed"):
            box = q.start(run_source(standalone(lesson, "hall"), "<seats>")["Hall"])
            box.call("Hall", "buy")
            box.kill("Hall")
            box.call("Hall", "buy")
        return q.check("killed").verdict


@pytest.mark.slow
def test_an_assignment_judges_a_prediction_by_what_happens(seats, tmp_path):
    copy = without_solutions(seats, tmp_path / "copies")
    assert predicted(copy, "fresh").message == "As you predicted. Seat 1 again."
    assert predicted(copy, "kept").outcome == "wrong"


@pytest.mark.slow
def test_an_assignment_with_digests_opens_and_loses_them_when_it_is_shared_again(seats, tmp_path):
    earlier = without_solutions(seats, tmp_path / "earlier")
    current = contents(earlier)
    edit(earlier.folder / "check.py", 'why=""', f'why="{WHY}"')
    recorded = {"walkthroughs": {}, "predictions": [hashlib.sha256(b"killed fresh").hexdigest()]}
    (earlier.folder / RECORDINGS).write_text(json.dumps(recorded))
    assert usual_result(earlier, earlier.questions()["killed"]) == "fresh"
    assert predicted(earlier, "fresh").why == WHY
    assert contents(without_solutions(earlier, tmp_path / "again")) == current


HELPER = "def ask(text):\n    return Prediction('more', '?', {}, len, text)\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    "source",
    [
        "MORE = Prediction('more', '?', {}, len, ('é, a sec' 'ret'))",
        "# The secret.\nTEXTS = {1: 'A secret.'}\nMORE = Prediction('more', '?', {}, len, why=TEXTS[1])",
        "def explained():\n    return 'A secret.'\nMORE = Prediction('more', '?', {}, len, why=explained())",
        f"{HELPER}TEXT = 'A secret.'\nMORE = ask(TEXT)",
    ],
)
def test_a_why_is_removed_with_what_only_it_uses(seats, source, tmp_path):
    edit(seats.folder / "check.py", "QUESTIONS = (", f"{source}\nQUESTIONS = (MORE, ")
    copy = without_solutions(seats, tmp_path / "copies")
    assert b" sec" not in contents(copy)["check.py"]
    assert copy.questions()["more"].why == ""


@pytest.mark.slow
def test_a_why_that_cannot_be_removed_is_refused(seats, tmp_path):
    edit(seats.folder / "check.py", "QUESTIONS = (", f"{HELPER}QUESTIONS = (ask(str(42)), ")
    with pytest.raises(InvalidLesson, match=r"check\.py:\d+: the why of the prediction more is computed"):
        without_solutions(seats, tmp_path / "copies")


@pytest.mark.slow
def test_the_author_is_told_of_text_that_may_answer_a_prediction(seats):
    assert "killed" not in run("pack", seats.name, "--without-solutions")

    marked = "<!-- BEGIN SOLUTION -->\nSeat 1.\n<!-- END SOLUTION -->\n\n"
    edit(seats.folder / "lesson.md", "## Your turn", f"{marked}## Your turn")
    assert "killed" not in run("pack", seats.name, "--without-solutions")

    line = seats.text().splitlines().index("## Your turn") + 1
    edit(seats.folder / "lesson.md", "## Your turn", "It starts again.\n\n## Your turn")
    edit(seats.folder / "check.py", f'"{WHY}"', f'"{WHY}", hints=("Think of init.",)')
    said = run("pack", seats.name, "--without-solutions")
    assert f"the text after the experiment 'killed' (line {line})" in said
    assert "the hints of the prediction 'killed'" in said

    edit(seats.folder / "lesson.md", "It starts again.", WHY.replace(", ", ",\n"))
    done = CliRunner().invoke(lessons, ["pack", seats.name, "--without-solutions"])
    assert "lesson.md gives away the prediction 'killed'" in str(done.exception)


@pytest.mark.parametrize(
    "call",
    [
        'q.predict("killed", "fresh")',
        "# q.predict('killed','fresh')",
        'q.predict(\n    "killed",\n    "fresh",\n)',
        'q.predict(about="killed", sure="guess", choice="fresh")',
    ],
)
def test_a_prediction_that_is_answered_outside_markers_is_refused(own, call, tmp_path):
    lesson = Lesson(create_lesson("Seats"))
    line = lesson.text().count("\n") + 4
    append(lesson, f'```{{code-cell}}\nq.predict("killed", sure="guess")\n{call}\n```')
    with pytest.raises(InvalidLesson, match=rf"lesson\.md:{line}: .*killed.* would give students the answer"):
        without_solutions(lesson, tmp_path / "copies")


@pytest.mark.parametrize("solutions", [True, False])
def test_a_page_answers_a_prediction_only_with_solutions(own, solutions):
    pytest.importorskip("markdown_it")
    page = Page(Lesson(create_lesson("Seats")), Recorded(), [], solutions=solutions).markdown()
    assert "What does the next customer get?" in page
    assert ("Its supervisor restarted it" in page) == solutions
    assert ('data-about="killed"' in page) == solutions


def test_a_marker_in_a_module_is_refused(own, tmp_path):
    (own.folder / "steps.py").write_text("### BEGIN SOLUTION\nx = 1\n### END SOLUTION\n")
    with pytest.raises(InvalidLesson, match=r"steps\.py:1: "):
        without_solutions(own, tmp_path / "copies")


@pytest.mark.slow
@pytest.mark.parametrize("name", ["design_numbers", "design_seats", "design_stream", "design_failover"])
def test_the_discussion_of_a_design_problem_is_withheld(name, tmp_path):
    copy = without_solutions(COURSE[name], tmp_path)
    for text in ("Two designs", "<summary>Discussion", r"q.walkthrough(\"b\")"):
        assert text in render(COURSE[name])
        assert text not in render(copy)
    assert not walkthroughs_of(copy).keys() & {"a", "b"}
    assert not [path.name for path in copy.folder.glob("*.py") if "run.say(" in path.read_text("utf-8")]


def withhold_walkthrough(lesson: Lesson, id: str) -> None:
    """Add a walkthrough whose id is the expression `id`. A cell imports the function that makes its network."""
    (lesson.folder / "story.py").write_text(f"def pair(): ...\ndef explain(run): run.say({ANSWER!r})\n")
    with (lesson.folder / "check.py").open("a", encoding="utf-8") as file:
        file.write("from story import explain as script_of_why, pair\n")
        file.write(f"WALKTHROUGHS += (Walkthrough({id}, 'Why', network=pair, script=script_of_why),)\n")
    append(lesson, "```{code-cell}\nfrom story import pair\n```")
    append(lesson, "### BEGIN SOLUTION\n```{code-cell}\nq.walkthrough('why')\n```\n### END SOLUTION")


@pytest.mark.slow
def test_a_withheld_walkthrough_loses_its_captions_but_not_what_a_cell_needs(own, tmp_path):
    others = walkthroughs_of(own).keys()
    withhold_walkthrough(own, "'why'")
    copy = without_solutions(own, tmp_path / "copies")
    assert walkthroughs_of(copy).keys() == others
    assert (copy.folder / "story.py").read_text() == "def pair(): ...\n"


@pytest.mark.slow
def test_a_walkthrough_that_cannot_be_withheld_is_refused(own, tmp_path):
    withhold_walkthrough(own, "'WHY'.lower()")
    with pytest.raises(InvalidLesson, match="the walkthrough why is computed"):
        without_solutions(own, tmp_path / "copies")


@pytest.mark.slow
def test_an_added_assignment_checks_and_hints(own):
    run("pack", "50", "--without-solutions")
    run("add", "50_replicas.zip", "--into", "student")
    [added] = find_lessons(added_folder())
    assert Path("student/50_replicas.ipynb").read_text("utf-8") == render(own)
    assert not Path("student", RECORDINGS).exists()

    solution = standalone(own, "replica")
    right = run_source(solution, "<right>")["Replica"]
    wrong = run_source(solution.replace('version > node["version"]', "True"), "<wrong>")["Replica"]
    with VirtualCluster() as cluster:
        q = Questions(added, Progress(), cluster)
        assert q.check("replica", wrong).verdict.mistake == "last_arrival"
        assert "need not be the newest" in q.hint().text
        assert q.use("replica", wrong) is wrong
        assert q.check("replica", right).outcome == "passed"
        assert q.use("replica", right) is right
        with pytest.raises(NoWorkedSolution, match="needs your own Replica"):
            q.use("replica")
        assert "without worked solutions" in q.solution("replica", reveal=True).text
        recorded, played = (one.walkthrough("crossing") for one in (q, Questions(own, Progress())))
        assert (recorded.text, recorded.html) == (played.text, played.html)


@pytest.mark.slow
def test_a_file_that_gives_an_answer_away_is_named(own):
    (own.folder / "draft.txt").write_text(own.solution("replica"))
    append(own, "See draft.txt.")
    done = CliRunner().invoke(lessons, ["pack", "50", "--without-solutions"])
    assert done.exit_code != 0
    said = f"{done.output} {done.exception}"
    assert "50_replicas/draft.txt gives away the exercise 'replica'" in said


@pytest.mark.parametrize(("line", "is_named"), [("return await buy()", False), ("return 'a'", True)])
def test_a_short_solution_is_not_found_inside_a_word(own, line, is_named):
    (own.folder / "drill.py").write_text(f"async def visit():\n    {line}\n")
    warnings = give_aways([own], [COURSE["design_review"]])
    assert any("drill.py gives away the exercise 'votes'" in one for one in warnings) == is_named


@pytest.mark.slow
def test_a_copy_without_solutions_is_not_checked_as_if_it_had_them(own, tmp_path):
    copy = without_solutions(own, tmp_path / "copies")
    [problem] = build.check(copy.folder)
    assert "is a copy without solutions" in problem


@pytest.mark.parametrize(
    "source",
    [
        'ONE = Mistake("id", len, "é", "hint", {"right": "wrong"})',
        'ONE = Mistake("id", len, "message", "hint", example=dict(right="wrong"))',
        '#: About right.\nKEY = "right"\nBOTH = {KEY: f"wrong"}\nONE = Mistake("id", len, "", "", BOTH | {})',
        'def slip(example):\n    return Mistake("id", len, "", "", example)\nONE = slip({"right": "wrong"})',
        'def text():\n    return "wrong"\nONE = Mistake("id", len, "message", "hint", text())',
    ],
)
def test_an_example_is_removed_with_what_only_it_uses(source):
    reduced = without_examples({"check.py": f"{source}\n"}, [{"right": "wrong"}])["check.py"]
    assert "right" not in reduced
    assert "wrong" not in reduced
    assert not run_source(f"from superlearner.teaching import Mistake\n{reduced}", "<check>")["ONE"].example


SLIP = 'ONE = slip({LINE: "wrong"})\n'


@pytest.mark.parametrize(
    "modules",
    [
        {"stage.py": f'LINE = "right"\n{SLIP}'},
        {"stage.py": 'LINE = "right"\n', "check.py": "from stage import LINE\nONE = Mistake(example=LINE)\n"},
        {"stage.py": f'LINE = "right"\n{SLIP}', "check.py": "from stage import LINE as UNUSED\n"},
        {
            "stages/cart.py": 'LINE = "right"\n',
            "stages/__init__.py": "from .cart import *\n",
            "check.py": "from stages import LINE\nONE = Mistake(example=LINE)\n",
        },
    ],
)
def test_a_namesake_in_another_module_does_not_keep_a_line_of_the_solution(modules):
    namesake = 'LINE = "a question"\nQUESTIONS = (LINE,)\n'
    reduced = without_examples(modules | {"other.py": namesake}, [{"right": "wrong"}])
    assert reduced.pop("other.py") == namesake
    assert [source for source in reduced.values() if "right" in source or "LINE" in source] == []


@pytest.mark.parametrize(
    "namesake",
    [
        "def first(LINE):\n    return LINE\n",
        "def first(text):\n    LINE = text[0]\n    return lambda: LINE\n",
        "ALL = [LINE for LINE in 'ab']\n",
        "def first(seen):\n    return seen.LINE, seen.check()\n",
    ],
)
def test_a_local_name_or_an_attribute_does_not_keep_a_line_of_the_solution(namesake):
    reduced = without_examples({"check.py": f'LINE = "right"\n{SLIP}{namesake}'}, [{"right": "wrong"}])
    assert reduced == {"check.py": f"ONE = slip({{}})\n{namesake}"}


@pytest.mark.parametrize(
    "reader",
    [
        "from stage import LINE\nprint(LINE)",
        "from stage import LINE as MINE\nprint(MINE)",
        "from between import PASSED_ON\nprint(PASSED_ON)",
        "from stage import *\nprint(LINE)",
        "from everything import LINE\nprint(LINE)",
        "from stage import LINE\nprint(LINE)\nfrom other import LINE",
        "import stage\nprint(stage.LINE)",
        "import stage as first\nprint([module.LINE for module in (first,)])",
        "from . import stage\nprint(stage.LINE)",
        "from package import *\nprint(stage.LINE)",
        "print(import_module('package.stage').LINE)",
        "def late():\n    from stage import LINE",
        "from stage import LINE\ndef show(LINE=LINE): ...",
        "from stage import LINE\nclass Shown:\n    LINE = LINE",
        "from __future__ import annotations\nfrom stage import LINE\nclass Shown:\n    line: LINE",
    ],
)
@pytest.mark.parametrize("file", ["stage.py", "stage/__init__.py"])
def test_a_constant_of_an_example_stays_if_another_module_needs_it(file, reader):
    modules = {
        file: f'LINE = "right"\n{SLIP}',
        "between.py": "from stage import LINE as PASSED_ON\n",
        "everything.py": "from stage import *\n",
        "check.py": reader,
    }
    assert without_examples(modules, [{"right": "wrong"}]) == modules | {
        file: 'LINE = "right"\nONE = slip({})\n'
    }


def test_a_constant_of_an_example_stays_if_it_is_read_through_its_package():
    modules = {
        "stages/cart.py": f'LINE = "right"\n{SLIP}',
        "check.py": "import stages\nprint(stages.cart.LINE)",
    }
    assert 'LINE = "right"' in without_examples(modules, [{"right": "wrong"}])["stages/cart.py"]


def test_a_constant_of_an_example_stays_if_a_subpackage_needs_it():
    modules = {
        "stages/__init__.py": f'LINE = "right"\n{SLIP}',
        "stages/late/cart.py": "from .. import LINE\nprint(LINE)",
    }
    assert 'LINE = "right"' in without_examples(modules, [{"right": "wrong"}])["stages/__init__.py"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "reader",
    [
        "from slips import SHOWN  # and not HIDDEN",
        "from slips import SHOWN\nfrom os import sep as HIDDEN",
        "import slips as mine\n%time SHOWN = mine.SHOWN",
        "from __future__ import annotations\nfrom slips import *\nawait show(SHOWN)",
    ],
)
def test_a_constant_of_an_example_stays_only_if_a_cell_imports_it(own, reader, tmp_path):
    (own.folder / "slips.py").write_text(
        "from superlearner.teaching import Mistake\nSHOWN = 'shown'\nHIDDEN = 'hidden'\n"
        "SLIP = Mistake('slip', len, 'message', 'hint', {SHOWN: HIDDEN})\n"
    )
    append(own, f"```{{code-cell}} ipython3\n{reader}\n\nHIDDEN = len(SHOWN)\n```")
    (own.folder / "demo.py").write_text("import asyncio\n\nawait asyncio.sleep(1)\n")
    edit(own.folder / "check.py", "QUESTIONS = (", "# Students need demo.py.\nQUESTIONS = (")
    left = (without_solutions(own, tmp_path / "copies").folder / "slips.py").read_text()
    assert "SHOWN = 'shown'" in left
    assert "hidden" not in left


def test_a_withheld_walkthrough_does_not_take_a_namesake_with_it():
    questions = "CART = Exercise('cart')\nQUESTIONS = (CART,)\n"
    modules = {
        "stories.py": "CART = Walkthrough('cart')\n",
        "listing.py": "from stories import CART\nWALKTHROUGHS = (CART,)\n",
        "check.py": questions,
    }
    reduced = without_walkthroughs(modules, {"cart"})
    assert reduced == {"stories.py": "", "listing.py": "WALKTHROUGHS = ()\n", "check.py": questions}


@pytest.mark.slow
def test_an_example_that_cannot_be_removed_is_refused(own, tmp_path):
    with (own.folder / "check.py").open("a") as file:
        file.write(
            "from dataclasses import replace\n"
            "computed = replace(REPLICA.mistakes[0], example=dict(version='0'))\n"
            "QUESTIONS = (replace(REPLICA, mistakes=(computed,)),)\n"
        )
    with pytest.raises(InvalidLesson, match=r"check\.py:\d+: the example of last_arrival is computed"):
        without_solutions(own, tmp_path / "copies")


def run_all(lesson: Lesson, work: Path, solved: Lesson | None = None, *more: str):
    """Run the learner's notebook, with the solutions of `solved` typed in; return each cell with its text."""
    notebook = nbformat.reads(render(lesson), as_version=4)
    for cell in notebook.cells:
        for tag in cell.metadata.get("tags", ()):
            if solved and tag.startswith("exercise-"):
                cell.source = solved.solution(tag.removeprefix("exercise-"))
    notebook.cells += map(nbformat.v4.new_code_cell, more)
    environment = prepare_scratch(lesson, work, real=lesson.name in REAL_ONLY)
    client = NotebookClient(notebook, timeout=120, kernel_name="python3")
    asyncio.run(client.async_execute(cwd=str(work), env=environment))
    return [
        (cell.source, "\n".join(one.get("text") or one.data.get("text/plain", "") for one in cell.outputs))
        for cell in notebook.cells
        if cell.cell_type == "code"
    ]


@pytest.mark.full
def test_run_all_passes_the_cells_that_need_a_solution(own, tmp_path):
    cells = (
        "1 / 0",
        "from superlearner.views import sweep\n\npanel = sweep(lambda n=1: {'n': n}, n=(1, 2))",
    )
    with (own.folder / "lesson.md").open("a") as file:
        file.writelines(f"\n```{{code-cell}} ipython3\n{cell}\n```\n" for cell in cells)
    copy = without_solutions(own, tmp_path / "copies")

    *_, (_, failed), (_, swept) = run_all(copy, tmp_path / "untouched")
    assert "continues with your Replica" in failed
    assert "stopped with ZeroDivisionError" in failed
    assert "continues with your Replica" in swept
    with pytest.raises(Exception, match="the learner's own error"):
        run_all(copy, tmp_path / "edited", None, 'raise ValueError("the learner\'s " + "own error")')
    with pytest.raises(Exception, match="ZeroDivisionError"):
        run_all(copy, tmp_path / "solved", own)


@pytest.mark.full
def test_an_autograders_cell_still_fails(own, tmp_path):
    with (own.folder / "lesson.md").open("a") as file:
        file.write('\n```{code-cell} ipython3\nq.check("replica", Replica).assert_passed()\n```\n')
    with pytest.raises(Exception, match="not tried"):
        run_all(without_solutions(own, tmp_path / "copies"), tmp_path / "work")


@pytest.mark.full
@pytest.mark.timeout(900)
def test_a_site_has_no_trace_of_the_solution(own, tmp_path):
    pytest.importorskip("jupyterlite_pyodide_kernel")
    if shutil.which("npm") is None:
        pytest.skip("needs npm")
    append(own, f"### BEGIN SOLUTION\n{ANSWER}\n### END SOLUTION")
    site = tmp_path / "site"
    assert build_site(site, [own], solutions=False) == ""
    assert with_secrets(path for path in site.rglob("*") if path.is_file()) == []

    (archive,) = site.glob("static/pyodide/packages-*.bin")
    packages = gzip.decompress(archive.read_bytes())
    names = [name for name, _ in json.loads(packages[4 : 4 + int.from_bytes(packages[:4], "little")])]
    of_lessons = [name for name in names if name.startswith("superlearner/teaching/lessons/")]
    assert f"superlearner/teaching/lessons/{own.name}/{RECORDINGS}" in of_lessons
    assert not [name for name in of_lessons if name.endswith(".pyc")]


def feedback_of(lesson: Lesson) -> list[str]:
    """Return what the checks tell a learner, which may quote a line of the solution."""
    exercises = [one for one in lesson.questions().values() if isinstance(one, Exercise)]
    mistakes: list[Mistake] = [mistake for one in exercises for mistake in one.mistakes]
    return [*(hint for one in exercises for hint in one.hints), *(one.hint + one.message for one in mistakes)]


@pytest.mark.full
@pytest.mark.parametrize("lesson", WITH_EXERCISES, ids=lambda lesson: lesson.name)
def test_a_lesson_of_the_course_loses_its_solutions_and_nothing_else(lesson, tmp_path):
    copy = without_solutions(lesson, tmp_path / "lessons")
    assert render(copy) == render(without_written_solutions(lesson, tmp_path / "readable"))
    assert notebook_files(copy).keys() == notebook_files(lesson).keys()
    assert feedback_of(copy) == feedback_of(lesson)
    for id, question in lesson.questions().items():
        if isinstance(question, Prediction):
            assert copy.usual_choice(id) is None
            assert usual_result(copy, question) is None
            assert copy.questions()[id].why == ""
            assert copy.questions()[id].choices == question.choices
        elif isinstance(question, Exercise):
            with pytest.raises(NoWorkedSolution):
                worked_solution(copy, question)

    assert mistakes_with_examples(lesson)
    assert not mistakes_with_examples(copy)
    hinted = "\n".join(feedback_of(lesson))
    secrets = {line for line in solution_lines(lesson) if line not in hinted}
    for name, path in files_in(copy.folder).items():
        content = path.read_text("utf-8")
        if name == RECORDINGS:
            content = json.loads(content)
        # An example is a string; the rules of a check may share a line with a solution.
        elif name.endswith(".py"):
            content = [node.value for node in ast.walk(ast.parse(content)) if isinstance(node, ast.Constant)]
        assert not [line for line in secrets if reveals(content, {line})], name


@pytest.mark.full
def test_lesson_22_gives_away_lesson_21(tmp_path):
    raft, store = COURSE["21_replicate_a_log"], COURSE["22_a_store_that_survives"]
    warnings = list(give_aways([without_solutions(store, tmp_path)], [raft, store]))
    assert warnings
    assert all(f"of {raft.name}" in warning for warning in warnings)


@pytest.mark.full
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "lesson", [one for one in WITH_EXERCISES if one.name not in REAL_ONLY], ids=lambda lesson: lesson.name
)
def test_run_all_reaches_the_end_of_an_untouched_lesson(lesson, tmp_path):
    played = dict(verdicts(run_all(without_solutions(lesson, tmp_path / "lessons"), tmp_path / "work")))
    assert {(id, played[id]) for id in answers(lesson)} <= set(untouched_verdicts(lesson))
