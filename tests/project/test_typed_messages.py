"""Every message between our processes survives its link, and mypy checks both of its ends."""

import importlib
import pkgutil
import posixpath
import re
import subprocess
import sys
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import fields, is_dataclass
from pathlib import Path
from types import UnionType
from typing import Any, ClassVar, NamedTuple, Union, get_args, get_origin, get_type_hints

import msgpack
import pytest
from distributed.protocol import dumps, loads
from hypothesis import given
from hypothesis import strategies as st

from superlearner.cluster.wire.reports import pack_report, unpack_report
from superlearner.core import node_reports
from superlearner.core.message_reports import TaskReport
from superlearner.core.node_reports import NodeReport
from superlearner.core.scheduling.lease import RenewerHeartbeat
from superlearner.sandbox import protocol
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.protocol.codec import Frame, encode
from superlearner.sandbox.protocol.link import TO_HOST, TO_NODE

ROOT = Path(__file__).parents[2]
CODECS = [TO_HOST, TO_NODE]
CODEC_OF = {cls: codec for codec in CODECS for cls in codec.classes}
PROTOCOL_MODULES = [
    importlib.import_module(f"{protocol.__name__}.{module.name}")
    for module in pkgutil.iter_modules(protocol.__path__)
]
#: The reports that travel on a worker's stream; the renewer has a connection of its own.
REPORTS = [cls for cls in get_args(NodeReport) if cls is not RenewerHeartbeat]

#: Values that msgpack can pack.
VALUES = {
    int: st.integers(-(2**63), 2**64 - 1),
    float: st.floats(allow_nan=False),
    str: st.text("aü☕"),
    Any: st.none() | st.booleans() | st.binary(max_size=3),
    Hashable: st.text() | st.tuples(st.text(), st.integers()),
}


def values_of(annotation):
    """Return a strategy for the values of a type."""
    origin = get_origin(annotation)
    arguments = get_args(annotation)
    if annotation in VALUES:
        return VALUES[annotation]
    if origin in (Union, UnionType):
        return st.one_of(*map(values_of, arguments))
    if origin is tuple and arguments[-1] is not ...:
        return st.tuples(*map(values_of, arguments))
    if origin in (list, Sequence, tuple):
        return st.lists(values_of(arguments[0]), max_size=2).map(tuple if origin is tuple else list)
    if origin in (dict, Mapping):
        return st.dictionaries(*map(values_of, arguments), max_size=2)
    if is_dataclass(annotation) or hasattr(annotation, "_fields"):
        hints = {
            name: hint
            for name, hint in get_type_hints(annotation).items()
            if get_origin(hint) is not ClassVar
        }
        return st.builds(annotation, **{name: values_of(hint) for name, hint in hints.items()})
    return st.from_type(annotation)


def test_each_frame_class_belongs_to_one_direction():
    defined = {
        value
        for module in PROTOCOL_MODULES
        for value in vars(module).values()
        if isinstance(value, type) and issubclass(value, Frame) and value is not Frame
    }
    listed = [*TO_HOST.classes, *TO_NODE.classes]
    assert defined == set(listed)
    assert len(listed) == len(defined)


def test_each_report_class_is_in_the_union_and_has_a_kind_of_its_own():
    classes = [
        value for value in vars(node_reports).values() if isinstance(value, type) and is_dataclass(value)
    ]
    assert {cls for cls in classes if cls.__module__ == node_reports.__name__} == set(REPORTS)
    assert len({cls.kind for cls in REPORTS}) == len(REPORTS)


def test_each_message_has_a_docstring_and_only_keyword_fields():
    for cls in (*CODEC_OF, *REPORTS, TaskReport):
        assert not cls.__doc__.startswith(cls.__name__ + "("), f"{cls} has only the generated docstring"
        assert all(field.kw_only for field in fields(cls)), cls


@pytest.mark.parametrize("cls", CODEC_OF, ids=lambda cls: cls.__name__)
@given(data=st.data())
def test_a_message_arrives_as_it_was_sent(cls, data):
    sent = data.draw(values_of(cls))
    plain = msgpack.unpackb(msgpack.packb(encode(sent)), strict_map_key=False)
    received = CODEC_OF[cls].decode(plain)
    assert repr(received) == repr(sent)  # `==` would accept a tuple in place of a named one


@pytest.mark.parametrize("cls", REPORTS, ids=lambda cls: cls.__name__)
@given(data=st.data())
def test_a_report_arrives_as_it_was_sent(cls, data):
    sent = data.draw(values_of(cls))
    (message,) = loads(dumps([pack_report(sent)]))  # as a batch on Dask's stream
    assert repr(unpack_report(message["report"])) == repr(sent)


@given(sent=values_of(RenewerHeartbeat))
def test_a_renewers_heartbeat_arrives_as_it_was_sent(sent):
    assert RenewerHeartbeat(*loads([msgpack.packb(sent)])) == sent


@given(sent=values_of(TaskReport))
def test_a_tasks_report_arrives_as_it_was_sent(sent):
    assert repr(payload.loads(payload.dumps(sent))) == repr(sent)


@pytest.mark.parametrize(
    "plain", [["Unknown"], ["Resume"], ["Halted", 1], ["Halted", 1, True, 2], [{}], [None], ["__class__"]]
)
def test_an_unknown_frame_is_not_decoded(plain):
    assert TO_NODE.decode(plain) is None


class Mistake(NamedTuple):
    """An edit of a module of the package, and the error that mypy must report for it."""

    module: str
    correct: str
    wrong: str
    error: str


def unhandled_frames():
    """Add a class to each direction of each subject."""
    for module in PROTOCOL_MODULES:
        subject = module.__name__.rpartition(".")[2]
        for direction in ("ToHost", "ToNode"):
            if subject != "link" and hasattr(module, direction):
                name = f"New{subject.title()}{direction}"
                alias = f"{direction}: TypeAlias = "
                yield Mistake(
                    f"sandbox/protocol/{subject}.py",
                    alias,
                    f"class {name}(Frame): ...\n{alias}{name} | ",
                    f'"assert_never" has incompatible type "{name}"',
                )


def unhandled_reports():
    """Add a class to what each receiver of reports accepts: the driver, the control machine, and the model."""
    for module, union in (
        ("core/node_reports.py", "NodeReport"),
        ("cluster/control/reports.py", "ControlReport"),
        ("../tests/support/model/plane.py", "ModelReport"),
    ):
        alias = f"{union}: TypeAlias = "
        yield Mistake(
            module,
            alias,
            f"class New{union}: ...\n{alias}New{union} | ",
            f'"assert_never" has incompatible type "New{union}"',
        )


MISTAKES = [
    Mistake(
        "sandbox/host/halting.py",
        "Halted(order=self._order, ",
        "Halted(",
        'Missing named argument "order" for "Halted"',
    ),
    Mistake(
        "sandbox/instance/host_gate.py",
        "Seal(retries=",
        "Seal(retrys=",
        'Unexpected keyword argument "retrys" for "Seal"',
    ),
    Mistake(
        "sandbox/instance/host_connection.py",
        "frame.mailbox",
        "frame.mail_box",
        '"Pong" has no attribute "mail_box"',
    ),
    Mistake(
        "sandbox/instance/durable_replies.py",
        "host.write(Save(number=0))",
        'host.write(["save", 0])',
        r'"write" of "FrameStream" has incompatible type "list\[',
    ),
    Mistake(
        "sandbox/host/main.py",
        "starting.Loaded()",
        "starting.Own()",
        '"write" of "Host" has incompatible type "Own"',
    ),
    *unhandled_frames(),
    Mistake(
        "cluster/node/agent.py",
        ", failure=failure)",
        ")",
        'Missing named argument "failure" for "NodeLeftReport"',
    ),
    Mistake(
        "cluster/node/node.py",
        "waits=waits",
        "wait=waits",
        'Unexpected keyword argument "wait" for "SampleReport"',
    ),
    Mistake(
        "cluster/control/driver.py",
        "report.is_durable",
        "report.durable",
        '"CheckpointStoredReport" has no attribute "durable"',
    ),
    *unhandled_reports(),
]


@pytest.mark.full
@pytest.mark.timeout(600)
def test_mypy_rejects_a_missing_field_a_misspelt_one_and_an_unhandled_message(tmp_path):
    sources = {}
    for mistake in MISTAKES:
        path = posixpath.normpath(f"superlearner/{mistake.module}")
        source = sources.get(path) or (ROOT / path).read_text("utf-8")
        assert mistake.correct in source, mistake
        sources[path] = source.replace(mistake.correct, mistake.wrong, 1)

    command = [sys.executable, "-m", "mypy", "--cache-dir", str(tmp_path / "cache")]
    for number, (path, source) in enumerate(sources.items()):
        edited = tmp_path / f"{number}.py"
        edited.write_text(source, "utf-8")
        command += ["--shadow-file", path, str(edited)]
    result = subprocess.run([*command, *sources], cwd=ROOT, capture_output=True, text=True, check=False)

    unnoticed = [mistake for mistake in MISTAKES if not re.search(mistake.error, result.stdout)]
    assert not unnoticed, result.stdout + result.stderr
