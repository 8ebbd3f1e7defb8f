"""What must hold, whatever the learner does. Each rule takes the `Learner`, and asserts."""

import json
from textwrap import dedent

from tests.support.learner_ledger import course
from tests.support.learner_ledger.learner import Learner


def the_last_pass_can_be_got_back(learner: Learner) -> None:
    for stage in course.STAGES:
        if expected := learner.books.last_pass(stage) or learner.books.latest(stage):
            shown = learner.place.my_code(stage)
            code = dedent(shown.partition("\n\n")[2])
            assert code == expected.source, f"q.my_code does not show {expected}, but: {shown}"


def no_edited_file_is_overwritten(learner: Learner) -> None:
    stored = learner.place.notebooks()
    for path, copy in learner.books.worked_on().items():
        assert path in stored, f"{path} is gone."
        if path != learner.open:  # its latest edits are due when it is closed, or the lab stops
            written = course.written_in(stored[path])
            assert written == copy.code, f"{path} has {written}, not {copy.code}."


def continue_opens_the_current_copy(learner: Learner) -> None:
    has_passed = any(map(learner.books.last_pass, course.STAGES))
    if learner.open or has_passed or learner.books.worked_on():  # otherwise it rightly starts the course
        expected = learner.books.current()
        opened = learner.place.continued()
        assert opened in expected, f"Continue opens {opened}, not {expected}."


def the_lab_opens_the_current_copy(learner: Learner) -> None:
    if learner.first_page and learner.books.worked_on():
        expected = learner.books.current()
        assert learner.first_page in expected, f"The lab opens {learner.first_page}, not {expected}."


def downloads_have_the_work_but_no_old_attempts(learner: Learner) -> None:
    for download in learner.downloads[-1:]:
        for path, copy in download.books.worked_on().items():
            assert path in download.files, f"The download lacks {path}."
            written = course.written_in(json.loads(download.files[path]))
            assert written == copy.code, f"The downloaded {path} has {written}, not {copy.code}."
        lines = download.files.get(f"progress_code/{course.NAME}.txt", b"").splitlines()
        carried = {json.loads(line)["source"] for line in lines}
        assert carried == {one.source for one in download.books.handed_in()}, f"The download has {carried}."


AFTER_EACH_ACT = (
    the_last_pass_can_be_got_back,
    no_edited_file_is_overwritten,
    continue_opens_the_current_copy,
    the_lab_opens_the_current_copy,
    downloads_have_the_work_but_no_old_attempts,
)
