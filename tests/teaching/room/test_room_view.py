"""What `Classroom.watch` counts, and what it keeps from the projector."""

import shutil
import time
from unittest.mock import Mock

import pytest

import superlearner as sl
from superlearner.errors import InvalidSpec
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.definition.check import Prediction
from superlearner.teaching.definition.lesson import LessonNotFound, find_lesson
from superlearner.teaching.definition.lesson_files import LESSONS_VARIABLE
from superlearner.teaching.definition.progress_path import CLASS_VARIABLE
from superlearner.teaching.room.reader import RoomReader
from superlearner.teaching.ui.classroom import Classroom
from superlearner.views.live.base import parts_of
from tests.support.pace import scaled
from tests.support.teaching.class_folder import LESSON, OTHER, PREDICTION, RIGHT, WRONG, ClassFolder, vote


@pytest.fixture
def folder(tmp_path, monkeypatch):
    return ClassFolder(tmp_path, monkeypatch)


def control(view, description):
    return next(part for part in parts_of(view.widget) if getattr(part, "description", "") == description)


def sent(view):
    """Return everything that the browser gets."""
    return repr([part.get_state() for part in parts_of(view.widget)])


def counts(view, text):
    """Return the numbers in the row with this text."""
    (line,) = (line for line in view.text().splitlines() if text in line)
    return [int(word) for word in line.partition(text)[2].split() if word.isdecimal()]


def votes(view):
    return [counts(view, PREDICTION.choices[key]) for key in (RIGHT, WRONG, OTHER)]


def until(condition):
    deadline = time.monotonic() + scaled(10)
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_another_teacher_on_a_shared_account_is_no_voter(folder, monkeypatch):
    for login, choice in [("ann", WRONG), ("colleague", RIGHT)]:
        monkeypatch.setenv("JUPYTERHUB_USER", login)
        folder.learner(choice)
    Classroom.watch().close()
    monkeypatch.setenv("JUPYTERHUB_USER", "teacher")
    with Classroom.watch() as view:
        assert votes(view) == [[0], [1], [0]]
        assert "cannot be read" not in view.text()


def test_a_student_who_is_refused_the_view_still_votes(folder, monkeypatch):
    monkeypatch.setenv("JUPYTERHUB_USER", "ann")
    folder.learner(WRONG)
    with monkeypatch.context() as as_student:
        # On the guide's hub, students can write to the folder, but cannot list it.
        as_student.setattr(RoomReader, "read", Mock(side_effect=PermissionError(13, "Permission denied")))
        with pytest.raises(InvalidSpec, match="cannot be listed"):
            Classroom.watch()
    monkeypatch.setenv("JUPYTERHUB_USER", "teacher")
    with Classroom.watch() as view:
        assert votes(view) == [[0], [1], [0]]


def test_the_newest_choice_counts_once_in_whichever_notebook(folder):
    ann = folder.learner(WRONG)
    vote(ann, RIGHT, notebook="a copy")
    folder.learner(WRONG)
    folder.learner("no such choice")
    with Classroom.watch() as view:
        assert votes(view) == [[1], [1], [0]]
        assert "Voted: 2 of 3 learners." in view.text()
        vote(ann, OTHER)
        until(lambda: votes(view) == [[0], [1], [1]])


def test_the_view_opens_on_the_last_vote_although_another_question_was_answered_since(folder):
    *_, last = (one for one in find_lesson(LESSON).questions().values() if isinstance(one, Prediction))
    ann = folder.learner(WRONG)
    ann.predicted(LESSON, "lesson", last.id, key=next(iter(last.choices)), at=time.time() + 1)
    ann.predicted(LESSON, "lesson", "a_recall_question", key="a", at=time.time() + 2)
    with Classroom.watch() as view:
        assert control(view, "Show").value == last.id != PREDICTION.id


def test_a_choice_after_the_experiment_does_not_count(folder):
    mistaken = folder.learner(WRONG)
    mistaken.checked(LESSON, PREDICTION.id, "wrong", mistake=WRONG)
    vote(mistaken, RIGHT)
    curious = folder.learner(RIGHT)
    curious.checked(LESSON, PREDICTION.id, "passed")
    vote(curious, OTHER)
    hasty = folder.learner()
    hasty.missed_first_try(LESSON, PREDICTION.id)
    vote(hasty, RIGHT)
    with Classroom.watch() as view:
        assert votes(view) == [[1], [1], [0]]
        assert "3 learners already ran the experiment" in view.text()


def test_vote_again_freezes_the_bars_beside_new_ones(folder):
    ann = folder.learner(WRONG)
    folder.learner(WRONG)
    with Classroom.watch() as view:
        control(view, "Vote again").click()
        control(view, "Vote again").click()
        vote(ann, RIGHT)
        until(lambda: votes(view) == [[0, 1], [2, 1], [0, 0]])
        until(lambda: [sorted(one.y) for one in view.chart.plots[0].series] == [[0, 0, 2], [0, 1, 1]])


def test_a_new_round_has_its_own_count_and_hides_the_answer(folder):
    ann = folder.learner(WRONG)
    folder.learner(WRONG)
    with Classroom.watch() as view:
        control(view, "Reveal the answer").click()
        until(lambda: "right answer" in view.text())
        control(view, "Vote again").click()
        until(lambda: "Vote 2" in view.text())
        assert ": 0 of 2 learners" in view.text()
        assert "right answer" not in view.text()
        vote(ann, RIGHT)
        until(lambda: ": 1 of 2 learners" in view.text())


def test_the_answer_reaches_the_page_only_while_it_is_revealed(folder):
    folder.learner(WRONG)
    with Classroom.watch() as view:
        assert "right answer" not in sent(view)
        assert "✓" not in sent(view)
        reveal = control(view, "Reveal the answer")
        reveal.click()
        until(lambda: f"{PREDICTION.choices[RIGHT]} (the right answer)" in view.text())
        reveal.click()
        until(lambda: "right answer" not in sent(view))


def test_steps_are_counted_and_names_appear_only_on_request(folder):
    folder.learner().checked("02_someone_is_watching", "hall", "wrong")
    folder.learner(WRONG)
    stuck, trying, through = (folder.learner() for _ in range(3))
    for learner, outcomes in [
        (stuck, ["wrong", "crashed", "wrong"]),
        (trying, ["wrong", "wrong", "not tried"]),
        (through, ["wrong", "wrong", "wrong", "passed"]),
    ]:
        for outcome in outcomes:
            learner.checked(LESSON, "counter", outcome)
    with Classroom.watch(lesson=1) as view:
        control(view, "Show").label = "Where the class is"
        until(lambda: "Not started" in view.text())
        assert counts(view, "Not started") == [1]
        assert counts(view, "A process") == [2]
        assert counts(view, "Kill the process") == [2]  # one has passed the exercise, and one has skipped it
        assert view.text().count("at least 3 times") == view.text().count("1 learner failed") == 1
        assert stuck.learner_id() not in sent(view)
        control(view, "Show names").value = True
        until(lambda: stuck.learner_id() in sent(view))
        assert trying.learner_id() not in sent(view)
        control(view, "Show").value = PREDICTION.id
        assert not control(view, "Show names").value
        control(view, "Show names").value = True
        control(view, "Lesson").value = "02_someone_is_watching"
        assert not control(view, "Show names").value


def test_a_folder_that_vanishes_is_reported_until_it_is_back(folder):
    ann = folder.learner(WRONG)
    with Classroom.watch() as view:
        shutil.rmtree(folder.path)
        until(lambda: "out of date" in view.text())
        folder.path.mkdir()
        vote(ann, RIGHT)
        until(lambda: votes(view) == [[1], [0], [0]] and "out of date" not in view.text())


def test_a_teachers_text_stays_text_and_a_broken_lesson_is_explained(folder, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    marked_up = create_lesson("Tags")
    broken = create_lesson("Broken")
    monkeypatch.setenv(LESSONS_VARIABLE, str(broken.parent))
    checks = marked_up / "check.py"
    checks.write_text(checks.read_text("utf-8").replace("Seat 2.", "<b>2</b>"), "utf-8")
    (broken / "check.py").write_text("1 / 0")
    with Classroom.watch(lesson=marked_up.name) as view:
        assert "&lt;b&gt;2" in sent(view)
        assert "Nobody has saved progress" in view.text()
        control(view, "Lesson").value = broken.name
        until(lambda: "check.py:1: ZeroDivisionError" in view.text())


def test_what_cannot_be_watched_is_refused_with_the_reason(folder, tmp_path, monkeypatch):
    with pytest.raises(InvalidSpec, match="missing cannot be listed"):
        Classroom.watch(tmp_path / "missing")
    with pytest.raises(LessonNotFound):
        Classroom.watch(lesson=99)
    monkeypatch.delenv(CLASS_VARIABLE)
    with pytest.raises(InvalidSpec, match="SUPERLEARNER_CLASS_DIR is not set"):
        Classroom.watch()


def test_a_students_card_has_the_views_letters_and_leaves_time_for_a_second_vote(folder):
    folder.learner(WRONG)
    with sl.testing.VirtualCluster() as cluster, Classroom.watch(lesson=LESSON) as view:
        options, _ = sl.lesson(LESSON, cluster).predict(PREDICTION.id).widget.children
        _, radios, status = options.children
        shown = [f"{label}. {text}" for label, text, _ in view._page.rows]
        assert [text for text, _ in radios.options] == shown
        radios.value = RIGHT
    assert "You can change your choice until you run the experiment" in status.value
