"""Damaged files and streams are either read or rejected with one of the library's own errors.

More examples: `pytest tests/project/test_damaged.py --hypothesis-profile=long`.
"""

import asyncio
import json
import socket
import sqlite3
from contextlib import closing, suppress
from pathlib import Path

import msgpack
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

import superlearner as sl
from superlearner.arsenal.http import tokens
from superlearner.cluster.control.recorder import Recorder
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.cluster.storage.connection_file import ConnectionInfo
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.history import Event
from superlearner.errors import SuperlearnerError
from superlearner.sandbox.protocol.frames import FrameError, FrameStream, pack
from superlearner.teaching.definition.lesson import InvalidLesson, solved, starter
from superlearner.teaching.learner import progress

LESSON = next((Path(__file__).parents[2] / "lessons").glob("01_*/lesson.md")).read_bytes()

#: Edits: a position as a fraction of the length, how many bytes to remove, and what to insert.
edits = st.lists(
    st.tuples(
        st.floats(0, 1),
        st.one_of(st.integers(0, 8), st.just(10**9)),
        st.one_of(
            st.binary(max_size=8),
            st.sampled_from(
                [b"\0" * 4, b"\xff" * 8, b"null", b"[]", b"{}", b'"', b"-1", b"1e999", b"NaN", b"\n"]
            ),
        ),
    ),
    min_size=1,
    max_size=4,
)


def damaged(whole: bytes, edits: list) -> bytes:
    """Return the bytes with these edits."""
    for share, gone, instead in edits:
        at = int(share * len(whole))
        whole = whole[:at] + instead + whole[at + gone :]
    return whole


#: Valid JSON of any shape instead of a part of it.
values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=5), inner, max_size=3),
    max_leaves=5,
)


def parts(tree: object, path: tuple = ()) -> list[tuple]:
    """Return the paths of all parts of a JSON value."""
    inner = tree.items() if isinstance(tree, dict) else enumerate(tree) if isinstance(tree, list) else ()
    return [path, *(found for key, part in inner for found in parts(part, (*path, key)))]


def exchanged(tree: object, path: tuple, value: object) -> object:
    """Return a JSON value with another one at `path`."""
    if not path:
        return value
    copy = dict(tree) if isinstance(tree, dict) else list(tree)
    copy[path[0]] = exchanged(copy[path[0]], path[1:], value)
    return copy


@st.composite
def damaged_json(draw, whole: object) -> bytes:
    """Damaged as bytes, or with other values in valid JSON."""
    if draw(st.booleans()):
        return damaged(json.dumps(whole).encode(), draw(edits))
    return json.dumps(exchanged(whole, draw(st.sampled_from(parts(whole))), draw(values))).encode()


TOKENS = {"tokens": [{"name": "ann", "access": "write", "secret": "s" * 24, "expires": 2e9}]}


@given(damaged_json(TOKENS))
def test_damaged_token_file(tmp_path_factory, text):
    path = tmp_path_factory.mktemp("tokens") / "tokens.json"
    path.touch(0o600)
    path.write_bytes(text)
    with suppress(tokens.InvalidTokenFile):
        assert tokens.TokenFile(path).find_token("something else") is None


ENTRY = {"outcome": "passed", "tries": 2, "hints": 1, "revealed": False}
PROGRESS = {"version": 1, "lessons": {"01": {"count": ENTRY}}}


@given(damaged_json(PROGRESS))
def test_damaged_progress_is_backed_up(tmp_path_factory, text):
    path = tmp_path_factory.mktemp("progress") / "progress.json"
    path.write_bytes(text)
    mine = progress.Progress(path)
    mine.entries("01")
    mine.hinted("01", "count", 1)
    assert progress.Progress(path).entry("01", "count").hints >= 1
    aside = path.with_name("progress.json.unreadable")
    assert not aside.exists() or aside.read_bytes() == text


CONNECTION = {
    "address": "tls://127.0.0.1:1", "pid": 1, "started": 1.0, "nodes": ["alpha"], "tls": {"ca": "a", "cert": "b"},
    "path": None, "directory": None,
}  # fmt: skip


@given(damaged_json(CONNECTION))
@example(json.dumps({**CONNECTION, "pid": -1}).encode())
def test_damaged_connection_file(text):
    # Not `find_connection`: it would remove the directory that the file names.
    with suppress(ValueError, TypeError, KeyError):
        assert ConnectionInfo.parse(text.decode(errors="replace")).pid > 0


@pytest.fixture(scope="module")
def journal(tmp_path_factory) -> Path:
    """The journal of a short run."""
    from superlearner.cluster.storage.journal import Journal

    path = tmp_path_factory.mktemp("run") / "journal.sqlite"
    with closing(Journal(path)) as journal:
        journal.append(*(Event("sandbox_created", n, float(n), sandbox=f"shop-{n}") for n in range(1, 50)))
    with closing(sqlite3.connect(path)) as database:  # all of it in one file
        database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    return path


@given(edits=edits)
def test_damaged_journal(tmp_path_factory, journal, edits):
    path = tmp_path_factory.mktemp("damaged") / "journal.sqlite"
    path.write_bytes(damaged(journal.read_bytes(), edits))
    history = sl.open_history(path)
    for read in (
        history.events,
        lambda: history.at(25.0),
        history.metrics,
        lambda: list(history.snapshots()),
    ):
        with suppress(SuperlearnerError):
            read()


@pytest.mark.slow
@given(edits=edits)
def test_cluster_starts_with_any_journal(tmp_path_factory, journal, edits):
    path = tmp_path_factory.mktemp("damaged") / "journal.sqlite"
    path.write_bytes(damaged(journal.read_bytes(), edits))

    async def start() -> None:
        recorder = Recorder(str(path), 10, lambda _: None, recall=True)
        recorder.record(Event("cluster_started"))
        assert recorder.failure is None
        recorder.close()

    asyncio.run(start())


@given(edits)
def test_damaged_lesson(edits):
    text = damaged(LESSON, edits).decode(errors="replace")
    with suppress(InvalidLesson):
        starter(text)
    with suppress(InvalidLesson):
        solved(text)


@given(edits)
def test_damaged_checkpoint_is_never_partially_loaded(tmp_path_factory, edits):
    folder = tmp_path_factory.mktemp("state")
    directory = StateDirectory(folder)
    state = msgpack.packb({"n": 42, "seats": list(range(50))})
    directory.folder("shop").mkdir(parents=True)
    CheckpointFiles(folder).put(CheckpointVersion.of("shop", 1, 1, state), keep=3)
    (file,) = (one for one in folder.rglob("1-1*") if one.is_file())
    whole = file.read_bytes()
    file.write_bytes(damaged(whole, edits))
    (version,) = CheckpointFiles(folder).others("shop", ())
    assert not version.intact or version.payload == state


@given(edits)
def test_damaged_frames(edits):
    sent = [["ping", 1], ["state", {"n": 42}, b"x" * 100], ["pong", None]]
    whole = b"".join(map(pack, sent))
    data = damaged(whole, edits)

    async def receive() -> None:
        ours, theirs = socket.socketpair()
        seen, ended = [], asyncio.get_running_loop().create_future()
        await FrameStream.open(theirs, seen.append, ended.set_result, limit=1000)
        with ours:
            ours.sendall(data)
        assert isinstance(await ended, FrameError | ValueError | None)
        assert seen == sent or data != whole

    asyncio.run(receive())


def test_journal_with_an_undecodable_schema_is_closed(tmp_path, journal):
    from superlearner.cluster.storage.journal import Journal

    path = tmp_path / "journal.sqlite"
    path.write_bytes(journal.read_bytes().replace(b"CREATE TABLE", b"CREATE \xffABLE"))
    with pytest.raises((UnicodeDecodeError, sqlite3.Error)) as raised:
        Journal(path)
    with pytest.raises(sqlite3.ProgrammingError, match="closed"):
        raised.traceback[-1].locals["self"].newest(1)
