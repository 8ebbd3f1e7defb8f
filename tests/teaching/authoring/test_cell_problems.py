"""What `superlearner lessons check` finds in the code of a lesson without running it."""

import shutil

import pytest

from superlearner.teaching.authoring.lint import problems
from superlearner.teaching.definition.lesson import Lesson, find_lesson

LESSON = find_lesson("08")


@pytest.mark.slow_after(2)
@pytest.mark.parametrize(
    ("right", "wrong", "said"),
    [
        ("open_halls()\nlive", "open_halls(\nlive", "this cell is not valid Python: "),
        ("# start(Payments, job, ...)", "# start(Payments, job ...)", "as the learner gets it, is not valid Python"),
        ('q.predict("empty", "nothing")', 'q.predict("emtpy", "nothing")', "no such question; there are: empty"),
        ('q.predict("empty", "nothing")', 'q.predict("empty", "nohting")', "the choices are "),
        ('q.experiment("copies")', 'q.experiment("copy")', "check.py has no such question"),
        ('q.check("services"', 'q.check("empty"', "check.py has no such question; there are: services"),
        ('sl.lesson("08_where_should_it_live"', 'sl.lesson("08_where"', "is another lesson: this one is"),
        (", ...)", ")", "the starter of services has no ..."),
        ("def open_services", "def open_service", "must define open_services, but this cell does not"),
        ("## 1. The empty node", "![Nodes](nodes.png)", "the image 'nodes.png' does not exist"),
    ],
)  # fmt: skip
def test_a_mistake_is_named_with_its_line(tmp_path, right, wrong, said):
    folder = tmp_path / "lessons" / LESSON.name
    shutil.copytree(LESSON.folder, folder)
    text = LESSON.text()
    assert right in text
    (folder / "lesson.md").write_text(text.replace(right, wrong), "utf-8")
    found = problems(Lesson(folder))
    assert any(said in problem and f"{LESSON.name}/lesson.md:" in problem for problem in found), found


def test_exercise_may_define_nothing(tmp_path):
    folder = tmp_path / "lessons" / LESSON.name
    shutil.copytree(LESSON.folder, folder)
    checks = (folder / "check.py").read_text("utf-8")
    assert 'defines="open_services"' in checks
    (folder / "check.py").write_text(checks.replace('defines="open_services"', 'defines=""'), "utf-8")
    assert problems(Lesson(folder)) == []


def test_unclosed_fence_is_reported(tmp_path):
    folder = tmp_path / "lessons" / LESSON.name
    shutil.copytree(LESSON.folder, folder)
    (folder / "lesson.md").write_text(
        LESSON.text().rstrip() + "\n\n```{code-cell} ipython3\n1 + 1\n", "utf-8"
    )
    assert "this fence is never closed" in problems(Lesson(folder))[0]
