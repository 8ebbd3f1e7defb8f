"""What a process shows of its state."""

from __future__ import annotations

from superlearner.otp import GenServer, Runtime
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


def test_showing_state_runs_no_user_code():
    class Trap:
        def __init__(self):
            self.open = True

        def __repr__(self):
            raise AssertionError("its repr ran")

    assert (brief(Trap()), brief([Trap()]), len(brief("x" * 1000))) == ("open=True", "[open=True]", 40)
