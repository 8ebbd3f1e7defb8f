"""The guide to JupyterHub on a real hub, from installing to marking. Every account must be able to run this Python."""

import csv
import json
import re
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.pace import scaled
from tests.support.project import guided_hub
from tests.support.project.guided_hub import (
    FOLDERS,
    SECOND_TEACHER,
    blocks,
    eventually,
    processes_of,
    running_hub,
    shell,
)
from tests.support.teaching.solved_lessons import solutions
from tests.support.views import lab

pytestmark = [
    pytest.mark.network,
    pytest.mark.timeout(1500),
    # Playwright closes its event loop after its own threads have ended.
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
]

LESSON = "01_a_process_that_dies"
NOTEBOOK = f"superlearner/{LESSON}.ipynb"
OWN_NOTEBOOK = "superlearner/50_a_full_queue.ipynb"
CONNECT = "import superlearner as sl\ncluster = sl.connect()\n"
SELL = """
class Tickets:
    sold = 0

    def sell(self):
        self.sold += 1
        return self.sold

cluster.actor(Tickets, name="tickets").sell().result()
"""
SMALL_HALL = """
class SmallHall(GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, sold):
        return Reply("sold out", sold) if sold == {seats} else Reply(sold + 1, sold + 1)
"""


@pytest.fixture(scope="module")
def installation():
    with guided_hub.installed():
        yield


@pytest.fixture
def students(installation):
    with guided_hub.accounts_and_folders():
        yield ["ann", "bob"]


@pytest.fixture
def log_in():
    """Return a function that logs a user in, in a browser profile of their own, and returns their page."""

    def log_in(hub, user):
        context = profiles.enter_context(first.context.browser.new_context(viewport=first.viewport_size))
        page = context.new_page()
        page.set_default_timeout(scaled(120_000))
        page.goto(f"http://{hub.address}/")
        page.get_by_label("Username").fill(user)
        page.get_by_label("Password").fill(guided_hub.PASSWORD)
        page.get_by_label("Password").press("Enter")
        page.locator(".jp-NotebookPanel .jp-Cell").first.wait_for()
        return page

    with lab.browser_page(1366, 650) as first, ExitStack() as profiles:
        yield log_in


def solve_and_save(hub, student):
    """Solve the first exercise in the student's copy of the lesson, and return the saved notebook."""
    path = f"user/{student}/api/contents/{NOTEBOOK}"
    saved = hub.request("GET", path)
    cells = [cell for cell in saved["content"]["cells"] if cell["cell_type"] == "code"]
    solved = solutions(LESSON)
    exercise = next(cell for cell in cells if cell["id"] in solved)
    exercise["source"] = solved[exercise["id"]]
    hub.request("PUT", path, saved)
    check = 'q.check("counter", Counter).assert_passed()\nprint("passed")'
    assert hub.run(student, "\n".join([cells[0]["source"], exercise["source"], check])).endswith("passed")
    return hub.request("GET", path)["content"]


def test_students_work_apart_leave_no_process_and_find_their_work_again(students):
    ann, bob = students
    with running_hub() as hub:
        work = {}
        for student in students:
            Path("/home", student).chmod(0o755)  # the keys must be private even if the home is not
            hub.start(student)
            work[student] = solve_and_save(hub, student)
            assert hub.run(student, CONNECT + SELL) == ""
            assert "curve_publickey" in hub.run(student, "%connect_info")

        files = {
            name: Path(f"~{name}/.local/state/superlearner/run/cluster.json").expanduser()
            for name in students
        }
        clusters = {name: json.loads(file.read_bytes()) for name, file in files.items()}
        for student, other in [(ann, bob), (bob, ann)]:
            assert hub.run(student, f"open('{files[other]}')").startswith("PermissionError")
            with_own_keys = f"sl.connect({clusters[other]['address']!r}, security=cluster.security)"
            assert "certificate" in hub.run(student, CONNECT + with_own_keys).lower()

        hub.start(ann, "second")
        hub.stop(ann)
        hub.stop(bob)
        eventually(lambda: not processes_of(bob))
        assert clusters[ann]["pid"] in [process.pid for process in processes_of(ann)]
        hub.stop(ann, "second")
        eventually(lambda: not processes_of(ann))

        for student in students:
            hub.start(student)
            assert hub.request("GET", f"user/{student}/api/contents/{NOTEBOOK}")["content"] == work[student]
            assert hub.run(student, CONNECT + 'print(cluster.actor("tickets").sell().result(60))') == "2"
    eventually(lambda: not processes_of(ann) and not processes_of(bob))


def test_a_culled_server_leaves_no_process(students):
    ann, _ = students
    with running_hub(idle_timeout=round(scaled(40))) as hub:
        hub.start(ann)
        assert hub.run(ann, CONNECT + "print(len(cluster.nodes()))") == "3"
        eventually(lambda: not processes_of(ann), seconds=240)


def run_cell(page, text, source=None):
    """Run the visible notebook's cell that contains `text`, after replacing its code by `source` if there is one."""
    editor = page.locator(".jp-NotebookPanel:visible .jp-CodeCell .cm-content", has_text=text)
    editor.click()
    if source:
        page.keyboard.press("Control+a")
        page.keyboard.insert_text(source)
    page.keyboard.press("Control+Enter")


def open_new_notebook(hub, page, user, *cells):
    path = Path("/home", user, "new.ipynb")
    lab.write_notebook(path, *cells)
    shell(f"chown {user}: {path}")
    page.goto(f"http://{hub.address}/user/{user}/lab/tree/{path.name}?reset")
    return path


def begin_own_lesson(page):
    """Open the teacher's lesson from the syllabus in the Course panel, and run it up to its prediction."""
    panel = page.get_by_role("region", name="Course", exact=True)
    panel.get_by_text("Processes and queues").first.wait_for()
    panel.get_by_text("Your teacher sees your progress").wait_for()
    panel.get_by_role("button", name="A full queue").first.click()
    run_cell(page, 'sl.lesson("50_a_full_queue"')
    run_cell(page, 'q.predict("killed")')


def check_hall(page, seats, outcome):
    run_cell(page, "class SmallHall", SMALL_HALL.format(seats=seats))
    run_cell(page, 'q.check("hall"')
    page.locator(f".sl-check .sl-verdict.sl-{outcome}").wait_for()


def tries(student):
    progress = json.loads(Path("/home", student, ".local/share/superlearner/progress.json").read_bytes())
    return progress.get("lessons", {}).get("50_a_full_queue", {}).get("hall", {}).get("tries")


def marks():
    table = shell("cat marking/marks-50.csv", "teacher").removeprefix("\ufeff")
    return {row["student"]: row["total (of 1)"] for row in csv.DictReader(table.splitlines())}


def test_a_teacher_hands_out_a_lesson_watches_the_votes_collects_and_marks(students, log_in):
    with running_hub() as hub:
        teacher = log_in(hub, "teacher")
        create, syllabus, hand_out = blocks("Hand out a syllabus and your own lessons")
        shell(create, "teacher")
        shell("cat > syllabus.yaml", "teacher", typed=syllabus)
        for _ in range(2):  # "Repeat that after each change."
            shell(hand_out, "teacher")
        open_new_notebook(hub, teacher, "teacher", *blocks("Watch the class"))
        run_cell(teacher, "Classroom.watch()")
        teacher.get_by_label("Lesson", exact=True).select_option("50_a_full_queue")
        teacher.get_by_text("Nobody has saved progress").wait_for()

        ann, bob = (log_in(hub, student) for student in students)
        for page in (ann, bob):
            begin_own_lesson(page)
            page.get_by_role("radio", name="Seat 2.").click()
        teacher.get_by_role("row", name="Seat 2. 2").wait_for()
        teacher.get_by_role("button", name="Vote again").click()
        teacher.get_by_role("columnheader", name="Vote 2").wait_for()
        ann.get_by_role("radio", name="Seat 1 again.").click()
        teacher.get_by_role("row", name="Seat 2. 2 1").wait_for()
        teacher.get_by_role("button", name="Reveal the answer").click()
        teacher.get_by_role("row", name="Seat 1 again. (the right answer) 0 1").wait_for()

        check_hall(ann, 3, "passed")
        for attempt in (1, 2, 3):
            check_hall(bob, 3 + attempt, "wrong")
            eventually(lambda attempt=attempt: tries("bob") == attempt)
        teacher.get_by_label("Show", exact=True).select_option("Where the class is")
        teacher.get_by_text("1 learner failed “A hall with three seats” at least 3 times.").wait_for()
        teacher.get_by_label("Show names").check()
        teacher.get_by_text("at least 3 times: bob.").wait_for()
        eventually(lambda: "sold == 3" in Path("/home/ann", OWN_NOTEBOOK).read_text("utf-8"))
        eventually(lambda: "sold == 6" in Path("/home/bob", OWN_NOTEBOOK).read_text("utf-8"))

    shell(f"ln -s ../../ann/{OWN_NOTEBOOK} superlearner/50_a_full_queue-Copy1.ipynb", "bob")
    collect, mark, fetch = blocks("Collect and mark")
    for _ in range(2):  # as for late work
        shell(collect)
        shell(mark)
        shell(fetch, "teacher")
    assert marks() == {"ann": "1", "bob": "0"}
    assert len(list(Path("/home/teacher/marking/feedback-50").glob("*.html"))) >= 2
    marking = list((FOLDERS / "marking").rglob("*"))
    assert {path.owner() for path in marking} == {"marker"}
    assert [path for path in marking if path.is_symlink() or path.name == "cluster.json"] == []


def test_marking_uses_a_second_teachers_lesson_and_keeps_an_edited_mark(students):
    create, syllabus, hand_out = blocks("Hand out a syllabus and your own lessons")
    collect, mark, link = blocks("Collect and mark")
    shell(create, "teacher")
    shell("cat > syllabus.yaml", "teacher", typed=syllabus)
    shell(hand_out, "teacher")

    shell(f"useradd --create-home --shell /bin/bash --groups teachers {SECOND_TEACHER}")
    (fetch,) = re.findall(
        r"`(python3 -m zipfile .*?)`", (guided_hub.ROOT / "docs/jupyterhub.md").read_text("utf-8")
    )
    shell(f"{fetch}; mv lessons/50_a_full_queue lessons/50_a_small_hall", SECOND_TEACHER)
    shell("sed -i s/50_a_full_queue/50_a_small_hall/ lessons/*/lesson.md", SECOND_TEACHER)
    shell("cat > syllabus.yaml", SECOND_TEACHER, typed=syllabus.replace("a_full_queue", "a_small_hall"))
    shell(hand_out, SECOND_TEACHER)

    for student, seats in [("ann", 3), ("bob", 4)]:
        add = f"superlearner lessons copy; superlearner lessons add {FOLDERS}/handouts/50.zip"
        shell(f"export SUPERLEARNER_WORK_DIR=superlearner; {add}", student)
        notebook = Path("/home", student, "superlearner/50_a_small_hall.ipynb")
        answer = f"Reply('sold out', sold) if sold == {seats} else Reply(sold + 1, sold + 1)"
        notebook.write_text(notebook.read_text("utf-8").replace("Reply(..., sold)", answer), "utf-8")
    shell(collect)
    shell(mark)
    shell(link, "teacher")
    assert marks() == {"ann": "1", "bob": "0"}

    # In place, as JupyterLab saves a file.
    shell(
        "sed 's/^bob,,0,/bob,,0.5,/' marking/marks-50.csv > edited; cat edited > marking/marks-50.csv",
        "teacher",
    )
    shell(collect)
    shell(mark)
    shell(link, "teacher")
    assert marks() == {"ann": "1", "bob": "0.5"}

    guide = (guided_hub.ROOT / "docs/jupyterhub.md").read_text("utf-8")
    (replacement,) = re.findall(r"`(--gradebook .*?)` with `(--roster .*?)`", guide)
    shell("cat > marking/roster.csv", "teacher", typed="student,Lab 50\nann,\nbob,\n")
    shell(*re.findall(r"`(chmod g\+w .*?)`", guide), "teacher")
    shell(mark.replace(*replacement))
    assert shell("cat marking/roster.csv", "teacher").splitlines()[1:] == ["ann,1", "bob,0"]
    shell("test -w marking/roster.csv", "teacher")


def test_students_reach_only_their_own_copy_even_with_a_classmates_id(students):
    folder = FOLDERS / "class"
    save = "from superlearner.teaching import Progress; Progress().restore({}, 'id-shared')"
    for user in ("teacher", *students):
        shell(f'SUPERLEARNER_CLASS_DIR={folder} /opt/superlearner/bin/python -c "{save}"', user)
    copies = {copy.owner(): copy for copy in folder.iterdir()}
    assert sorted(copies) == students, "a teacher's answers must not become votes"
    assert shell(f"cat {folder}/*", "teacher").count("id-shared") == 2
    for user, command in [
        ("bob", f"ls {folder}"),
        ("bob", f"cat {copies['ann']}"),
        ("bob", f"rm -f {copies['ann']}"),
        ("bob", f"touch {FOLDERS}/handouts/new.zip"),
        ("bob", f"ls {FOLDERS}/marking"),
        ("bob", f"ls {FOLDERS}/solutions"),
        ("marker", f"touch {FOLDERS}/handouts/new.zip"),
        ("marker", f"touch {FOLDERS}/solutions/new.zip"),
    ]:
        shell(f"if {command}; then exit 1; fi", user)


def test_the_remedy_for_jupyter_collaboration_restores_the_notice_about_unrun_edits(students, log_in):
    pip = "/opt/superlearner/bin/pip"
    before = shell(f"{pip} freeze").splitlines()
    shell(f"{pip} install jupyter-collaboration")
    try:
        assert "turned off by jupyter-collaboration" in shell("superlearner doctor || true", "teacher")
        shell(*blocks("With jupyter-collaboration"))
        assert "works beside jupyter-collaboration" in shell("superlearner doctor || true", "teacher")
        with running_hub() as hub:
            page = log_in(hub, "ann")
            page.goto(f"http://{hub.address}/user/ann/lab/tree/{NOTEBOOK}?reset")
            run_cell(page, "sl.lesson(")
            run_cell(page, "class Counter")
            page.keyboard.press("Enter")
            page.keyboard.insert_text("# an edit\n")
            run_cell(page, 'q.check("counter"')
            page.get_by_text("your latest edits have not been run").wait_for()
    finally:
        added = [
            line.partition("==")[0] for line in shell(f"{pip} freeze").splitlines() if line not in before
        ]
        shell(f"{pip} uninstall --yes {' '.join(added)}")
