"""The journal: the event log in an SQLite file, readable while the cluster runs and after it has stopped.

The table ``events`` has the events, and ``samples`` the newest samples of the nodes. ``routine`` lists the events that
may be pruned. Releases without that table attached snapshot rows to routine records too, so theirs are never listed.
Events without ``reason_code`` get their codes as they are read; the file is not changed.
"""

import json
import os
import sqlite3
import stat
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any
from urllib.parse import quote

from superlearner._util.clocks import unix_time
from superlearner._util.os_compat.own_files import open_own, refuse_replaced, why_foreign
from superlearner.cluster.storage.connection_file import DAMAGED
from superlearner.core.health.kept_calls import with_kept_kind
from superlearner.core.health.samples import KEPT, CompactSample
from superlearner.core.history import Event, is_routine
from superlearner.core.redaction import with_private_reason
from superlearner.core.snapshot.legacy_reasons import with_codes
from superlearner.core.snapshot.serialization import event_from_plain, event_to_plain
from superlearner.errors import SuperlearnerError

_SCHEMA = """
CREATE TABLE IF NOT EXISTS events (
    seq INTEGER PRIMARY KEY, at REAL NOT NULL, kind TEXT NOT NULL, sandbox TEXT, event TEXT NOT NULL
)"""
_SAMPLES = (
    "CREATE TABLE IF NOT EXISTS samples (number INTEGER PRIMARY KEY, at REAL NOT NULL, sample TEXT NOT NULL)"
)
_ROUTINE = "CREATE TABLE IF NOT EXISTS routine (seq INTEGER PRIMARY KEY, kind TEXT NOT NULL)"
#: The number of newest routine records that are kept of each kind.
ROUTINE_KEPT = 10_000
#: Samples, or routine records of one kind, inserted between two prunings.
_SWEEP = 500

#: SQLite's error codes for a corrupt file, a foreign file, or a missing table.
_DAMAGE = {sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB, sqlite3.SQLITE_ERROR}

_INSERT = "INSERT INTO events VALUES (?, ?, ?, ?, ?)"


class Journal:
    """Appends events to an SQLite file that only its owner can read.

    A commit does not wait for the disk (``synchronous=NORMAL`` with a write-ahead log). The file survives the death
    of the process at any moment; after a power failure the newest events may be missing.
    """

    def __init__(self, path: str | Path) -> None:
        os.close(open_own(str(path), os.O_CREAT | os.O_RDWR))
        file = Path(path).resolve()
        refuse_replaced(path)  # with a link, since it was opened
        _refuse_foreign_files(file)
        self._path = path
        self._identity = _identity(path)
        #: How many routine records of each kind were appended since the file was opened.
        self._appended: Counter[str] = Counter()
        self._database = sqlite3.connect(file, isolation_level=None)
        try:
            self._database.execute("PRAGMA journal_mode=WAL")
            self._database.execute("PRAGMA synchronous=NORMAL")
            self._database.execute(_SCHEMA)
            self._database.execute(_SAMPLES)
            self._database.execute(_ROUTINE)
            _refuse_foreign_files(file)  # again, as another user may have created one before SQLite did
        except BaseException:  # a damaged schema can also raise UnicodeDecodeError
            self._database.close()
            raise

    @property
    def last_seq(self) -> int:
        """The highest sequence number in the file; 0 if it is empty."""
        (last,) = self._database.execute("SELECT coalesce(max(seq), 0) FROM events").fetchone()
        return int(last)

    @property
    def last_sample_at(self) -> float:
        """The time of the newest sample; 0 if there is none."""
        last = self._database.execute("SELECT at FROM samples ORDER BY number DESC LIMIT 1").fetchone()
        return 0.0 if last is None else float(last[0])

    def newest(self, limit: int) -> list[Event]:
        """Return the newest events in the file, at most `limit`, oldest first."""
        rows = self._database.execute("SELECT event FROM events ORDER BY seq DESC LIMIT ?", (limit,))
        return [Event.from_dict(_parsed(text)) for (text,) in rows][::-1]

    def recall(self, limit: int) -> list[Event]:
        """Return the routine records and the newest `limit` other events, oldest first."""
        rows = self._database.execute(
            "SELECT event FROM events WHERE seq IN (SELECT seq FROM routine UNION ALL SELECT * FROM "
            "(SELECT seq FROM events WHERE seq NOT IN (SELECT seq FROM routine) ORDER BY seq DESC LIMIT ?)) "
            "ORDER BY seq",
            (limit,),
        )
        return [Event.from_dict(_parsed(text)) for (text,) in rows]

    def append(self, *events: Event) -> None:
        """Append numbered events atomically; raise `sqlite3.Error` or `OSError` if the write fails."""
        # SQLite would continue to write to a file that has been deleted.
        if _identity(self._path) != self._identity:
            raise FileNotFoundError(f"{self._path} has been replaced by another file")
        self._database.execute("BEGIN")
        with self._database:
            self._database.executemany(_INSERT, map(_row, events))
            for event in filter(is_routine, events):
                self._database.execute("INSERT INTO routine VALUES (?, ?)", (event.seq, event.kind))
                if self._appended[event.kind] % _SWEEP == 0:  # also for the first, as a run may be short
                    self._prune(event.kind)
                self._appended[event.kind] += 1

    def _prune(self, kind: str) -> None:
        """Delete the old routine records of one kind; SQLite reuses their space."""
        old = self._database.execute(
            "SELECT seq FROM routine WHERE kind = ? ORDER BY seq DESC LIMIT -1 OFFSET ?", (kind, ROUTINE_KEPT)
        ).fetchall()
        self._database.executemany("DELETE FROM events WHERE seq = ?", old)
        self._database.executemany("DELETE FROM routine WHERE seq = ?", old)

    def add_sample(self, sample: CompactSample) -> None:
        """Append a node's sample, pruning old ones; raise `sqlite3.Error` if it cannot be written."""
        text = json.dumps(sample, separators=(",", ":"))
        done = self._database.execute("INSERT INTO samples (at, sample) VALUES (?, ?)", (sample[0], text))
        number = done.lastrowid or 0
        if number % _SWEEP == 0:
            self._database.execute("DELETE FROM samples WHERE number <= ?", (number - KEPT,))

    def close(self) -> None:
        """Close the file."""
        self._database.close()


def _refuse_foreign_files(path: str | Path) -> None:
    """Check the files that SQLite opens by name."""
    for file in (f"{path}{suffix}" for suffix in ("", "-wal", "-shm")):
        with suppress(FileNotFoundError):
            if (why := why_foreign(file, os.lstat(file))) is not None:
                raise PermissionError(f"{file} {why}")


def is_damage(error: Exception) -> bool:
    """Return whether `error` indicates a corrupt journal rather than an I/O failure.

    >>> is_damage(ValueError("Expecting value")), is_damage(OSError("No space left on device"))
    (True, False)
    """
    if isinstance(error, sqlite3.Error):
        # Mask the extended code. Decoding errors have no code.
        return getattr(error, "sqlite_errorcode", sqlite3.SQLITE_ERROR) & 0xFF in _DAMAGE
    return isinstance(error, ValueError | TypeError | LookupError)


def set_aside(path: str | Path) -> str:
    """Rename a closed, corrupt journal to make room for a new one; return its new path."""
    aside = f"{path}{DAMAGED}{int(unix_time())}"
    if Path(aside).exists():  # twice in one second: the disk may be broken
        raise FileExistsError(aside)
    for suffix in ("-wal", "-shm", ""):  # the log first: SQLite would apply it to the new journal
        with suppress(FileNotFoundError):
            Path(f"{path}{suffix}").rename(f"{aside}{suffix}")
    return aside


def _row(event: Event) -> tuple[int, float, str, str | None, str]:
    # Values that JSON cannot represent are stored as text; such keys are omitted.
    text = json.dumps(event_to_plain(event), default=str, skipkeys=True)
    return event.seq, event.at, event.kind, event.sandbox, text


def _parsed(text: str) -> Mapping[str, Any]:
    event = with_kept_kind(json.loads(text))
    # Only releases up to 0.9 lack this key. Nothing tells theirs from those that recorded no public reasons.
    return event if "reason_code" in event else with_codes(with_private_reason(event))


def _identity(path: str | Path) -> tuple[int, int]:
    found = os.stat(path)  # noqa: PTH116 - runs per event; twice as fast
    return found.st_dev, found.st_ino


def read_journal(
    path: str | Path,
    *,
    sandbox: str | None = None,
    since: int = 0,
    kind: str | None = None,
    node: str | None = None,
) -> Iterator[Event]:
    """Yield the matching events after `since`, oldest first; raise `SuperlearnerError` if there is no journal."""
    # The node has no column, and SQLite's JSON functions may reject the NaN and Infinity that Python writes.
    mention = None if node is None else f'"node": {json.dumps(node, default=str)}'
    has_kind = (
        "kind IN (?, 'state_lost')" if kind == "failed_call_kept" else "kind = ?"
    )  # see `with_kept_kind`
    filters = {"seq > ?": since, "sandbox = ?": sandbox, has_kind: kind, "instr(event, ?)": mention}
    given = {condition: value for condition, value in filters.items() if value is not None}
    found = _read_events(path, " AND ".join(["TRUE", *given]), tuple(given.values()))
    return (event for event in found if node in {None, event.node} and kind in {None, event.kind})


def read_sandboxes(path: str | Path) -> set[str]:
    """Return the ids of the sandboxes that events mention."""
    with _opened(path) as database:
        return {id for (id,) in database.execute("SELECT DISTINCT sandbox FROM events") if id}


def read_recent_start(path: str | Path, count: int) -> float:
    """Return the time after which there are `count` events besides the routine records; 0 if there are fewer."""
    with _opened(path) as database:
        found = database.execute(
            f"SELECT at FROM events WHERE {_permanent(database)} ORDER BY seq DESC LIMIT 1 OFFSET ?",  # noqa: S608
            (count,),
        ).fetchone()
        return 0.0 if found is None else float(found[0])


def read_newest_run(path: str | Path, kinds: Collection[str]) -> Iterator[Event]:
    """Yield the events of these kinds since a cluster was last started, oldest first."""
    start = "SELECT coalesce(max(seq), 0) FROM events WHERE kind = 'cluster_started'"
    return _read_events(path, f"kind IN ({', '.join('?' * len(kinds))}) AND seq > ({start})", tuple(kinds))


def _read_events(path: str | Path, condition: str, values: tuple[object, ...]) -> Iterator[Event]:
    with _opened(path) as database:
        for (text,) in database.execute(f"SELECT event FROM events WHERE {condition} ORDER BY seq", values):  # noqa: S608
            yield Event.from_dict(_parsed(text))


def read_broken_off(path: str | Path) -> float | None:
    """Return the time of the previous run's last activity; None if it stopped cleanly or there was none."""
    with _opened(path) as database:
        rows = database.execute("SELECT event FROM events ORDER BY seq DESC")
        newest = (Event.from_dict(_parsed(text)) for (text,) in rows)
        if any(event.kind == "cluster_started" for event in newest):
            before = next(newest, None)
            if before is not None and before.kind == "run_ended":
                return float(before.detail["last_heard"])
    return None


def read_changes(path: str | Path, time: float, *, routine: int | None = None) -> Iterator[Event]:
    """Yield events with their rows, starting at the last full snapshot before `time`.

    Routine records are omitted up to `time`. With a number for `routine`, at most that many follow: the newest.
    Older journals have no rows, and are read from the start of the run.
    """
    with _opened(path) as database:
        found = database.execute(
            "SELECT seq FROM events WHERE at <= ? AND "
            "(kind = 'cluster_started' OR (json_valid(event) AND json_extract(event, '$.rows.complete'))) "
            "ORDER BY seq DESC LIMIT 1",
            (time,),
        ).fetchone()
        rows = database.execute(
            f"SELECT event FROM events WHERE seq >= :start AND ({_permanent(database)} OR (at > :time AND "  # noqa: S608
            "(:routine IS NULL OR seq > (SELECT max(seq) FROM events) - :routine))) ORDER BY seq",
            {"start": found[0] if found else 0, "time": time, "routine": routine},
        )
        for (text,) in rows:
            yield event_from_plain(_parsed(text))


def read_samples(path: str | Path, since: float = 0.0) -> list[CompactSample]:
    """Return the samples after `since`, in arrival order; older journals have none."""
    with _opened(path) as database:
        if not _has_table(database, "samples"):
            return []
        rows = database.execute("SELECT sample FROM samples WHERE at > ? ORDER BY number", (since,))
        return [json.loads(text) for (text,) in rows]


def _permanent(database: sqlite3.Connection) -> str:
    """Return the SQL condition for the events that are never pruned."""
    return "seq NOT IN (SELECT seq FROM routine)" if _has_table(database, "routine") else "TRUE"


def _has_table(database: sqlite3.Connection, name: str) -> bool:
    return database.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (name,)).fetchone() is not None


@contextmanager
def _opened(path: str | Path) -> Iterator[sqlite3.Connection]:
    if not Path(path).exists():
        raise SuperlearnerError(
            f"There is no journal at {path}: no cluster has run with this state directory yet."
        )
    if Path(path).parent.stat().st_mode & (stat.S_IWGRP | stat.S_IWOTH):  # elsewhere, any owner's may be read
        try:
            refuse_replaced(path)
        except PermissionError as error:
            raise SuperlearnerError(f"The journal was not read: {error.strerror}.") from None
    escaped = quote(os.fsencode(path), safe="")
    try:
        with closing(sqlite3.connect(f"file:{escaped}?mode=ro", uri=True)) as database:
            yield database
    except (sqlite3.DatabaseError, ValueError, TypeError, LookupError) as error:
        raise SuperlearnerError(
            f"The journal {path} is damaged: {error}. Nothing was changed. "
            "The next start sets it aside. SQLite's .recover command may salvage the remaining data."
        ) from None
