"""The learner's progress: one small, private JSON file. See `default_path`, and `class_copy` for a hub's teacher."""

import contextlib
import json
import secrets
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import asdict, fields, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, get_args

from superlearner._util.immutable import immutable
from superlearner._util.os_compat.file_locks import FileLock
from superlearner._util.paths import write_private
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.check import ChartQuestion, Exercise, Outcome, Puzzle, Question
from superlearner.teaching.definition.progress_path import BROWSER_FILES, default_path
from superlearner.teaching.learner.class_copy import write_copy

_VERSION = 1
#: Shown with the progress on Binder.
DELETED_BY_BINDER = (
    'Binder deletes your progress when the session ends. To keep it, press "Download my work".'
)


@immutable
class Entry:
    """The learner's progress on one question."""

    #: The latest outcome; a pass is permanent.
    outcome: Outcome = "not tried"
    #: How often it was checked with something filled in.
    tries: int = 0
    #: How many hints were read.
    hints: int = 0
    #: Whether the worked solution was shown.
    revealed: bool = False
    #: Unix time in seconds of the first pass; None before it.
    passed_at: float | None = None
    #: The outcome of the first try; ``not tried`` if a prediction's answer was shown before any.
    first: Outcome | None = None
    #: How sure the learner was at the first try.
    sure: str | None = None
    #: The first wrong answer: the key of the choice, or the id of the mistake that the check has recognised.
    mistake: str | None = None
    #: The fewest steps in which a puzzle was solved.
    best_steps: int | None = None


def is_done(question: Question, entry: Entry | None) -> bool:
    """Return whether a question is done: an exercise or puzzle must have passed, any other been answered."""
    outcome = entry.outcome if entry else "not tried"
    return outcome == "passed" or (outcome == "wrong" and not isinstance(question, Exercise | Puzzle))


def done_outcomes(question: Question) -> list[Outcome]:
    """Return `is_done` as a table, for pages that show progress without Python."""
    return [outcome for outcome in get_args(Outcome) if is_done(question, Entry(outcome))]


def is_required(question: Question) -> bool:
    """Return whether a lesson is incomplete without this question.

    Chart questions and challenges are optional: a learner's copy of the notebook may be older than they are.
    """
    return not isinstance(question, ChartQuestion | Challenge)


def completion(questions: Mapping[str, Question], entries: Mapping[str, Entry]) -> tuple[int, int]:
    """Return how many of a lesson's required questions are done, and how many there are."""
    required = list(filter(is_required, questions.values()))
    return sum(is_done(question, entries.get(question.id)) for question in required), len(required)


class Progress:
    """The learner's progress file.

    Every update takes a lock and replaces the file atomically, so two notebooks can write concurrently and a crash
    leaves the old file intact.

    Parameters
    ----------
    path
        The file. Default: ``$SUPERLEARNER_PROGRESS``, or ``superlearner/progress.json`` in the user's data directory.
    """

    def __init__(self, path: Path | None = None) -> None:
        self.path = path or default_path()

    @property
    def persistent(self) -> bool:
        """Whether the file outlives this interpreter. Without a service worker, a browser keeps it in memory."""
        return sys.platform != "emscripten" or BROWSER_FILES.is_dir()

    def entries(self, lesson: str) -> dict[str, Entry]:
        """Return one lesson's entries, by question id."""
        return {id: _entry(plain) for id, plain in self._read().get("lessons", {}).get(lesson, {}).items()}

    def recorded(self) -> dict[str, dict[str, Entry]]:
        """Return all entries, by lesson and question id, including those of lessons that are not installed."""
        return read_entries(self._read())

    def learner_id(self) -> str:
        """Return the random id by which a teacher can merge this learner's exports. It reveals nothing else."""
        known = self._read()
        if "learner" not in known:
            with self._editing() as known:
                pass  # every write adds an id
        return str(known["learner"])

    def restore(self, entries: Mapping[tuple[str, str], Entry], learner: str) -> None:
        """Replace these entries, by lesson and question id, and adopt the `learner` id unless it is empty."""
        with self._editing() as known:
            for (lesson, about), entry in entries.items():
                known.setdefault("lessons", {}).setdefault(lesson, {})[about] = asdict(entry)
            if learner:
                known["learner"] = learner

    def entry(self, lesson: str, about: str) -> Entry:
        """Return the entry for one question, or an empty entry if there is none."""
        return self.entries(lesson).get(about, Entry())

    def checked(
        self,
        lesson: str,
        about: str,
        outcome: Outcome,
        *,
        sure: str | None = None,
        mistake: str | None = None,
    ) -> Entry:
        """Record an outcome. A pass is kept until `forget`; "not tried" changes nothing."""
        tried = outcome != "not tried"

        def change(entry: Entry) -> Entry:
            if tried and entry.first is None:
                entry = replace(entry, first=outcome, sure=sure)
            tries = entry.tries + 1 if tried else entry.tries
            entry = replace(entry, tries=tries, mistake=entry.mistake or mistake)
            if entry.outcome == "passed" or not tried:
                return entry
            return replace(entry, outcome=outcome, passed_at=time.time() if outcome == "passed" else None)

        return self._change(lesson, about, change)

    def credited(self, lesson: str, about: str) -> Entry:
        """Record a pass that another exercise has earned. It does not count as a try."""
        return self._change(
            lesson, about, lambda old: replace(old, outcome="passed", passed_at=old.passed_at or time.time())
        )

    def missed_first_try(self, lesson: str, about: str) -> Entry:
        """Record that a prediction's answer was shown, so that no later choice counts as the first try."""
        return self._change(lesson, about, lambda entry: replace(entry, first=entry.first or "not tried"))

    def solved(self, lesson: str, about: str, steps: int) -> Entry:
        """Record that a puzzle was solved in this many steps."""
        self.checked(lesson, about, "passed")
        return self._change(
            lesson, about, lambda old: replace(old, best_steps=min(steps, old.best_steps or steps))
        )

    def hinted(self, lesson: str, about: str, hints: int) -> Entry:
        """Record that `hints` hints have been read."""
        return self._change(lesson, about, lambda entry: replace(entry, hints=max(entry.hints, hints)))

    def revealed(self, lesson: str, about: str) -> Entry:
        """Record that the worked solution was shown."""
        return self._change(lesson, about, lambda entry: replace(entry, revealed=True))

    def note(self, lesson: str, about: str, entry: Entry) -> Entry:
        """Replace the entry for one question."""
        return self._change(lesson, about, lambda _: entry)

    def predictions(self, lesson: str, notebook: str) -> dict[str, dict[str, Any]]:
        """Return the pending predictions of one notebook, by prediction id."""
        known = self._read().get("predictions", {})
        return dict(known.get(lesson, {}).get(notebook, {}))

    def predicted(self, lesson: str, notebook: str, about: str, **fields: Any) -> None:
        """Record a pending prediction (choice, time or confidence), so that it survives a kernel restart."""
        with self._editing() as known:
            notebooks = known.setdefault("predictions", {}).setdefault(lesson, {})
            notebooks.setdefault(notebook, {}).setdefault(about, {}).update(fields)

    def forget(self, lesson: str) -> None:
        """Delete the progress of one lesson."""
        with self._editing() as known:
            for kind in ("lessons", "predictions"):
                known.get(kind, {}).pop(lesson, None)

    def _change(self, lesson: str, about: str, change: Callable[[Entry], Entry]) -> Entry:
        with self._editing() as known:
            entries = known.setdefault("lessons", {}).setdefault(lesson, {})
            entry = change(_entry(entries.get(about, {})))
            entries[about] = asdict(entry)
        return entry

    def _read(self) -> dict[str, Any]:
        try:
            known = json.loads(self.path.read_text(encoding="utf-8"))
        except FileNotFoundError:
            return {"version": _VERSION}
        except ValueError:
            known = None
        if is_valid(known):
            return dict(known)
        # An unreadable file is set aside, never deleted.
        self.path.replace(self.path.with_name(f"{self.path.name}.unreadable"))
        return {"version": _VERSION}

    @contextlib.contextmanager
    def _editing(self) -> Iterator[dict[str, Any]]:
        """Yield the content of the file under a lock, and write it back."""
        self.path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        # A separate file, because each write replaces the progress file.
        lock = FileLock(self.path.with_name(f".{self.path.name}.lock"))
        try:
            # In a browser, or on a file system without locks, one of two concurrent writes may be lost.
            if sys.platform != "emscripten":
                with contextlib.suppress(OSError):
                    lock.acquire()
            known = self._read()
            yield known
            known.setdefault("learner", f"id-{secrets.token_hex(6)}")
            known["saved"] = timestamp()
            text = json.dumps(known, indent=1, sort_keys=True) + "\n"
            write_private(self.path, text, sync=True)
            # Still under the lock, so that an older copy cannot replace a newer one.
            write_copy(str(known["learner"]), text)
        finally:
            lock.release()


class ProgressFile(Progress):
    """The progress file as a whole, which "Import work" merges in the browser."""

    def content(self) -> dict[str, Any]:
        """Return the file's content."""
        return self._read()

    def compare_and_set(self, old: object, new: Mapping[str, Any]) -> bool:
        """Replace the content if it is still `old`, and return whether it was."""
        with self._editing() as known:
            if unchanged := known == old:
                known.clear()
                known.update(new)
        return unchanged


def timestamp() -> str:
    """Return the current time in ISO 8601, which spreadsheets keep as text."""
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def read_entries(known: Mapping[str, Any]) -> dict[str, dict[str, Entry]]:
    """Return the entries in the content of a progress file, by lesson and question id."""
    lessons = known.get("lessons", {})
    return {name: {id: _entry(plain) for id, plain in entries.items()} for name, entries in lessons.items()}


def is_valid(known: Any) -> bool:
    """Return whether this is the undamaged content of a progress file."""
    if not isinstance(known, dict) or known.get("version") != _VERSION:
        return False
    lessons = known.get("lessons", {})
    nested = _is_nested(known.get("predictions", {}), 4) and _is_nested(lessons, 3)
    return nested and all(_is_entry(one) for entries in lessons.values() for one in entries.values())


def _is_nested(plain: Any, depth: int) -> bool:
    """Return whether this is a dict of dicts, `depth` levels deep."""
    return isinstance(plain, dict) and (
        depth == 1 or all(_is_nested(inner, depth - 1) for inner in plain.values())
    )


def _is_entry(plain: dict[str, Any]) -> bool:
    return (
        all(isinstance(plain.get(name, 0), int) for name in ("tries", "hints"))
        and isinstance(plain.get("best_steps"), int | None)
        and all(isinstance(plain.get(name), str | None) for name in ("sure", "mistake"))
        and all(plain.get(name) in (None, *get_args(Outcome)) for name in ("outcome", "first"))
    )


def _entry(plain: dict[str, Any]) -> Entry:
    entry = Entry(**{one.name: plain[one.name] for one in fields(Entry) if one.name in plain})
    # In files of the first release, a later failure may have overwritten a pass, but not its time.
    return replace(entry, outcome=(entry.outcome or "not tried") if entry.passed_at is None else "passed")
