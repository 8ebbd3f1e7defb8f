"""What a process shows of its state."""

import enum
from collections import Counter, defaultdict, deque
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import NamedTuple

import pytest

from superlearner import DurableDict
from superlearner.otp import GenServer, Runtime, child, supervisor
from superlearner.otp._processes.brief import brief


class Shop(GenServer):
    def format_status(self, state):
        return f"{state} sold"


class Shy(GenServer):
    def format_status(self, state):
        raise ValueError


def test_server_shows_raw_or_formatted_state():
    with Runtime(Shop) as rt:
        rt.replace_state("Shop", 3)
        assert rt.process("Shop").value == "3 sold"


def test_server_is_listed_if_formatting_its_state_fails():
    with Runtime(Shy) as rt:
        assert rt.process("Shy").value == "format_status: ValueError"


@dataclass(slots=True)
class Account:
    user: str
    password: str = field(repr=False)
    balance: int


@pytest.mark.parametrize(
    ("state", "text"),
    [
        (Counter(tea=2), "{'tea': 2}"),
        (defaultdict(int, tea=2), "{'tea': 2}"),
        (deque([2]), "[2]"),
        (enum.Enum("Role", "FOLLOWER LEADER").LEADER, "Role.LEADER"),
        (NamedTuple("Sales", [("sold", int)])(2), "sold=2"),
        (SimpleNamespace(sold=Counter(tea=2)), "sold={'tea': 2}"),
        (SimpleNamespace(log=["a long entry"] * 9, sold=148), "log=[...], sold=148"),
        (Account("ann", "moonlight", 5), "user='ann', balance=5"),
        ([1234567890] * 4, "[1234567890, 1234567890, 1234567890, …"),
    ],
)
def test_state_shows_its_content(state, text):
    assert brief(state) == text


def test_an_open_file_leaves_room_for_the_rest(tmp_path):
    with (tmp_path / "sales").open("w") as paper:
        assert brief({"paper": paper, "sold": 4}) == "{'paper': TextIOWrapper, 'sold': 4}"


def test_durable_dict_shows_its_content():
    assert brief(DurableDict(tea=2)) == "{'tea': 2}"


def test_pid_in_a_state_names_its_process_and_not_a_successor():
    with Runtime(supervisor([child(GenServer, id=name, name=name) for name in ("hall", "ann")])) as rt:
        rt.replace_state("hall", {"A7": rt.whereis("ann")})
        assert rt.process("hall").value == "{'A7': <ann>}"
        rt.kill("ann")
        assert rt.process("hall").value == "{'A7': <dead ann>}"


def test_showing_state_runs_no_user_code():
    class Trap:
        def __init__(self):
            self.open = True

        def __repr__(self):
            raise AssertionError("its repr ran")

    assert brief(Trap()) == "open=True"
    assert brief([Trap()]) == "[Trap(open=True)]"
    assert len(brief("x" * 1000)) == 40
