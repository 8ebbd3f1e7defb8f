"""The copies of progress in a class folder: how learners write them, and how little the teacher's view trusts them."""

import json
import os
import stat

import pytest

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.definition.lesson_files import prepare_scratch
from superlearner.teaching.definition.progress_path import CLASS_VARIABLE
from superlearner.teaching.room.reader import COPY_LIMIT, RoomReader
from tests.support.teaching.class_folder import LESSON, PREDICTION, RIGHT, WRONG, ClassFolder, vote


@pytest.fixture
def folder(tmp_path, monkeypatch):
    return ClassFolder(tmp_path, monkeypatch)


def choices(room):
    return [student.choices[LESSON, PREDICTION.id][1] for student in room.students]


def test_each_save_replaces_one_copy_that_the_group_can_read(folder):
    ann = folder.learner(WRONG)
    ann.checked(LESSON, "counter", "wrong")
    (copy,) = folder.path.iterdir()
    assert copy.name == f"{ann.learner_id()}.json"
    assert copy.read_bytes() == ann.path.read_bytes()
    assert stat.S_IMODE(copy.stat().st_mode) == 0o640
    assert stat.S_IMODE(ann.path.stat().st_mode) == 0o600


def test_a_failed_copy_does_not_stop_the_learner(folder):
    folder.path.rmdir()
    ann = folder.learner()
    assert ann.checked(LESSON, "counter", "passed") == ann.entry(LESSON, "counter")
    assert not folder.path.exists()


def test_an_imported_id_cannot_name_a_file_elsewhere(folder):
    folder.learner().restore({}, "../outside")
    assert [copy.name for copy in folder.path.iterdir()] == ["___outside.json"]


def test_marking_and_dry_runs_write_no_copy(folder, tmp_path, monkeypatch):
    monkeypatch.setenv(
        CLASS_VARIABLE, prepare_scratch(find_lesson(LESSON), tmp_path / "work")[CLASS_VARIABLE]
    )
    monkeypatch.chdir(folder.path)
    folder.learner(RIGHT)
    assert list(folder.path.iterdir()) == []


def padded(valid):
    return valid + b" " * COPY_LIMIT


def with_time(valid, at):
    known = json.loads(valid)
    known["predictions"][LESSON]["lesson"][PREDICTION.id] = {"at": at, "key": [at]}
    return json.dumps(known).encode()


@pytest.mark.parametrize(
    "create",
    [
        pytest.param(lambda path, valid: path.write_bytes(valid.read_bytes()[:50]), id="half written"),
        pytest.param(lambda path, _: path.write_bytes(b"\xff\x00" * 9), id="binary"),
        pytest.param(lambda path, _: path.write_text("[" * 200_000), id="nested"),
        pytest.param(lambda path, _: path.write_text('{"version": 1, "lessons": 3}'), id="another shape"),
        pytest.param(lambda path, valid: path.write_bytes(padded(valid.read_bytes())), id="too large"),
        pytest.param(lambda path, valid: path.symlink_to(valid), id="link"),
        pytest.param(lambda path, _: os.mkfifo(path), id="pipe"),
        pytest.param(lambda path, _: path.mkdir(), id="folder"),
    ],
)
def test_anything_but_a_small_progress_file_is_reported_and_left_alone(folder, create):
    ann = folder.learner(RIGHT)
    create(folder.path / "odd.json", ann.path)
    before = {path: path.lstat().st_ctime_ns for path in folder.path.iterdir()}
    room = RoomReader(folder.path).read()
    assert choices(room) == [RIGHT]
    assert len(room.unreadable) == 1
    assert {path: path.lstat().st_ctime_ns for path in folder.path.iterdir()} == before


@pytest.mark.parametrize("at", [None, "soon", 1.0])
def test_a_malformed_choice_is_no_vote(folder, at):
    copy = folder.copy_of(folder.learner(RIGHT))
    copy.write_bytes(with_time(copy.read_bytes(), at))
    (student,) = RoomReader(folder.path).read().students
    assert student.choices == {}


def test_a_vote_stays_while_its_file_is_half_written_and_goes_with_the_file(folder):
    ann = folder.learner(WRONG)
    reader = RoomReader(folder.path)
    assert choices(reader.read()) == [WRONG]
    folder.copy_of(ann).write_text('{"version"')
    assert choices(reader.read()) == [WRONG]
    vote(ann, RIGHT)
    assert choices(reader.read()) == [RIGHT]
    assert reader.read().unreadable == ()
    folder.copy_of(ann).unlink()
    assert choices(reader.read()) == []


def test_an_account_is_one_student_and_is_named_after_the_owner_of_its_newest_copy(folder, monkeypatch):
    import pwd

    monkeypatch.setattr("superlearner.teaching.room.reader.is_own", lambda _: False)
    for second, choice in enumerate([WRONG, WRONG, RIGHT]):
        os.utime(folder.copy_of(folder.learner(choice)), (second, second))
    room = RoomReader(folder.path).read()
    assert choices(room) == [RIGHT]
    assert room.students[0].name == pwd.getpwuid(os.getuid()).pw_name


def test_students_who_share_an_account_are_named_by_their_logins(folder, monkeypatch):
    before_the_upgrade = folder.learner(WRONG)
    monkeypatch.setenv("JUPYTERHUB_USER", "CAMPUS\\zoë")
    vote(before_the_upgrade, RIGHT)
    monkeypatch.setenv("JUPYTERHUB_USER", "ann@campus.example")
    for second, choice in enumerate([RIGHT, WRONG]):  # she has deleted her progress, and so has a new id
        ann = folder.learner(choice)
        os.utime(next(folder.path.glob(f"{ann.learner_id()}@*")), (second, second))
    monkeypatch.setenv("JUPYTERHUB_USER", "teacher")
    room = RoomReader(folder.path).read()
    assert [student.name for student in room.students] == ["CAMPUS\\zoë", "ann@campus.example"]
    assert choices(room) == [RIGHT, WRONG]


@pytest.mark.parametrize("login", ["", "teacher"])
def test_the_teachers_own_answer_is_no_vote(folder, monkeypatch, login):
    folder.learner(WRONG)
    monkeypatch.setenv("JUPYTERHUB_USER", login)
    teacher = folder.learner(RIGHT)
    if not login:
        monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(teacher.path))
    assert choices(RoomReader(folder.path).read()) == [WRONG]
