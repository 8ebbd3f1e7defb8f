"""The everyday acts of a learner. Each one is done in a `Place`, and entered into the books."""

import json
import random
import re
from collections import Counter
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from tests.support.learner_ledger import course
from tests.support.learner_ledger.books import Books, Check, Copy
from tests.support.learner_ledger.course import STAGES, STARTER
from tests.support.learner_ledger.place import Place

#: The methods of `Learner` that a seed chooses from, with their weights.
ACTS = {
    "solve": 4,
    "edit": 3,
    "check": 3,
    "break_a_stage": 3,
    "delete_a_cell": 2,
    "take_a_fresh_copy": 2,
    "switch": 2,
    "close": 3,
    "rename": 2,
    "move": 2,
    "duplicate": 3,
    "rename_onto_work": 1,
    "delete_a_file": 1,
    "damage_the_file": 1,
    "restore_an_older_file": 1,
    "update": 1,
    "stop_and_reopen": 3,
    "download": 2,
    "import_": 2,
    "change_machines": 1,
}
#: The second is the name of another lesson, and the last is free only if its first owner has left.
NAMES = ("my work {}.ipynb", "02_someone_is_watching {}.ipynb", "été {}.ipynb", course.NOTEBOOK)
FOLDERS = ("", "week 1", "week 1/old")
DUPLICATES = ("{}.ipynb", "b{}.ipynb", "a backup of my work {}.ipynb")
#: What a full disk, a failed merge or another program leaves of a file.
DAMAGES = (b"", b'{"cells": [{"cell_ty', b"<<<<<<< HEAD\n{}", b"\xff\x00\xfe")


@dataclass
class Download:
    files: dict[str, bytes]
    books: Books


class Learner:
    """Acts in a place that is stopped at first."""

    def __init__(self, place: Place, seed: int) -> None:
        self.place = place
        self.books = Books()
        self.downloads: list[Download] = []
        #: The path of the open notebook.
        self.open: str | None = None
        #: The notebook that the lab has opened, if the last act ended with its start.
        self.first_page: str | None = None
        #: How often each act was done, and what happened, in order.
        self.done: Counter[str] = Counter()
        self.diary: list[str] = []
        self._random = random.Random(seed)
        self._number = 0
        self._edition = 0
        #: Each stage's code in the open notebook's kernel; None until the lesson's first cell has run.
        self._defined: dict[str, str] | None = None

    def begin(self) -> None:
        self.place.erase()
        self.place.publish(self._edition)
        self._start()
        self.first_page = None  # a new machine starts with the tour

    def plan(self, acts: int) -> list[Callable[[Learner], None]]:
        names = self._random.choices(list(ACTS), list(ACTS.values()), k=acts)
        return [getattr(Learner, name) for name in names]

    def do(self, act: Callable[[Learner], None]) -> None:
        self.first_page = None
        self.done[act.__name__] += 1
        self.diary.append(act.__name__)
        act(self)

    def solve(self) -> None:
        stage = self._random.choice(STAGES)
        self._write(stage, right=True)
        self._check(stage)

    def edit(self) -> None:
        self._write(self._random.choice(STAGES), right=self._random.random() < 0.5)

    def check(self) -> None:
        self._check(self._random.choice(STAGES))

    def break_a_stage(self) -> None:
        stage = self._random.choice([one for one in STAGES if self.books.last_pass(one)] or STAGES)
        self._write(stage, right=False)
        self._check(stage)

    def delete_a_cell(self) -> None:
        copy = self._open_copy()
        stage = self._random.choice(STAGES)
        if copy.code[stage] is not None:
            self.diary.append(f"  {stage}")
            self.place.delete(course.definition(stage))
            copy.code[stage] = None
            self._work_in(copy)

    def take_a_fresh_copy(self) -> None:
        self._run_first_cell()
        self.place.take_fresh_copy()
        made = self._enter_blank_copies()
        assert len(made) == 1, f"The button has made these copies: {made}"
        self._switch_to(made[0])

    def switch(self) -> None:
        self._switch_to(self._any_path())

    def close(self) -> None:
        if self.open:
            self.place.close()
        self.open = None

    def rename(self) -> None:
        path = self._any_path()
        name = self._random.choice(NAMES).format(self._next_number())
        self._rename(path, str(PurePosixPath(path).with_name(name)))

    def move(self) -> None:
        path = self._any_path()
        self._rename(path, str(PurePosixPath(self._random.choice(FOLDERS), PurePosixPath(path).name)))

    def duplicate(self) -> None:
        self.close()
        path = self._any_path()
        new = self._random.choice(DUPLICATES).format(self._next_number())
        self.diary.append(f"  {path} to {new}")
        self.place.duplicate(path, new)
        self.books.copies[new] = replace(deepcopy(self.books.copies[path]), is_duplicate=True)

    def rename_onto_work(self) -> None:
        self.edit()
        taken = self.open
        self.duplicate()
        path = self._random.choice(sorted(self.books.copies.keys() - {taken}))
        assert self.place.is_refused(path, taken), f"{path} has overwritten {taken}."

    def delete_a_file(self) -> None:
        self.close()
        path = self._any_path()
        self.diary.append(f"  {path}")
        self.place.remove(path)
        del self.books.copies[path]
        if not self.place.notebooks():
            self.place.restore()
        self._enter_blank_copies()
        assert self.books.copies, "The lesson has no notebook."

    def damage_the_file(self) -> None:
        self.edit()
        self.place.overwrite(self._random.choice(DAMAGES))
        written = course.written_in(self.place.notebooks()[self.open])
        assert written == self._open_copy().code, f"{self.open} was repaired with {written}."

    def restore_an_older_file(self) -> None:
        self.switch()
        content = json.dumps(self.place.notebooks()[self.open]).encode()
        older = deepcopy(self._open_copy())
        self.edit()
        self.place.overwrite(content)
        made = self._enter_blank_copies()
        assert len(made) == 1, f"The tab's work is in {made}."
        self.books.copies |= {made[0]: self._open_copy(), self.open: older}

    def update(self) -> None:
        self._stop()
        self._edition += 1
        self.place.publish(self._edition)
        made = self._start()
        assert all("_updated" in path for path in made), f"An update has made a blank copy: {made}"

    def stop_and_reopen(self) -> None:
        self._stop()
        made = self._start()
        assert not made, f"A start has made a blank copy: {made}"

    def download(self) -> None:
        if not self.books.worked_on():  # or there would be nothing to download
            self.edit()
        self.downloads.append(Download(self.place.download(), deepcopy(self.books)))

    def import_(self) -> None:
        if not self.downloads:
            self.download()
        self._import(self._random.choice(self.downloads))

    def change_machines(self) -> None:
        """Go on elsewhere with a new download, as after a session on Binder."""
        self.download()
        self._stop()
        self.books = Books()
        self.begin()
        self._import(self.downloads[-1])

    def _next_number(self) -> int:
        self._number += 1
        return self._number

    def _work_in(self, copy: Copy) -> None:
        copy.worked = self._next_number()
        copy.is_duplicate = False

    def _any_path(self) -> str:
        return self._random.choice(sorted(self.books.copies))

    def _switch_to(self, path: str) -> None:
        self.close()
        self.diary.append(f"  opens {path}")
        self.place.open(path)
        self.open = path
        self._defined = None

    def _open_copy(self) -> Copy:
        if self.open is None:
            self._switch_to(self._any_path())
        return self.books.copies[self.open]

    def _write(self, stage: str, *, right: bool) -> None:
        copy = self._open_copy()
        copy.code[stage] = course.attempt(stage, self._next_number(), right=right)
        self.diary.append(
            f"  writes attempt {self._number} of {stage}, which is {'right' if right else 'wrong'}"
        )
        self.place.write(course.definition(stage), copy.code[stage], above=course.check(stage))
        self._work_in(copy)

    def _run_first_cell(self) -> None:
        self._work_in(self._open_copy())
        self.place.run(course.OPENING)
        self._defined = self._defined or {}

    def _check(self, stage: str) -> None:
        copy = self._open_copy()
        if self._defined is None:
            self._run_first_cell()
        if copy.code[stage] is not None:  # otherwise the kernel may still know the deleted class
            self.place.run(course.definition(stage))
            self._defined[stage] = copy.code[stage]
        source = self._defined.get(stage)
        shown = self.place.run(course.check(stage))
        self._work_in(copy)
        self.diary.append(f"  checks {stage}")
        copy.verdicts.pop(stage, None)
        if source not in (None, STARTER):
            copy.verdicts[stage] = self._next_number()
            self.books.checks.add(Check(self._number, stage, source))
        assert ("[passed]" in shown) == course.is_right(source), f"Unexpected verdict: {shown}"
        if source is None or (self.books.last_pass(stage) and not course.is_right(source)):
            assert f'q.my_code("{stage}")' in shown, f"The last pass is not offered: {shown}"

    def _rename(self, path: str, new: str) -> None:
        if new in self.books.copies:
            return
        self.diary.append(f"  {path} to {new}")
        self.place.rename(path, new)
        self.books.copies[new] = self.books.copies.pop(path)
        if self.open == path:
            self.open = new
        self._enter_blank_copies()  # the site's published notebook shows through where the learner's was

    def _stop(self) -> None:
        self.place.stop()
        self.open = None

    def _start(self) -> list[str]:
        """Start the course, and return the copies that this has made."""
        self.first_page = self.place.start()
        return self._enter_blank_copies()

    def _enter_blank_copies(self) -> list[str]:
        made = sorted(self.place.notebooks().keys() - self.books.copies.keys())
        self.books.copies |= {path: Copy() for path in made}
        return made

    def _import(self, download: Download) -> None:
        said = self.place.import_(download.files)
        self.diary.append(f"  {said}")
        assert said.startswith("Imported") or "already has" in said, said
        self.books.checks |= download.books.handed_in()
        # The product chooses the names, so the imported copies are recognised by their cells.
        stored = {path: course.cells_of(notebook) for path, notebook in self.place.notebooks().items()}
        own = self.books.worked_on()
        # Imported work is resumed if the lesson was only tried out here.
        is_tried_out = own and all(copy.is_only_run for copy in own.values())
        now = self._next_number()
        for path, copy in download.books.worked_on().items():
            cells = course.cells_of(json.loads(download.files[path]))
            places = [one for one in stored if stored[one] == cells]
            # The stored form of the open notebook may lag behind.
            is_open = self.open and self.books.copies[self.open].code == copy.code
            assert places or is_open, f"The import has dropped {path}."
            entry = deepcopy(copy)
            if is_tried_out and path in download.books.current() and not copy.is_only_run:
                entry = replace(entry, worked=now, is_duplicate=False)
            for place in set(places) - own.keys():
                is_second = re.fullmatch(
                    rf"{re.escape(path.removesuffix('.ipynb'))}_imported(_\d+)?\.ipynb", place
                )
                if place == path or (is_second and place not in download.files):
                    self.books.copies[place] = entry
        self._enter_blank_copies()
