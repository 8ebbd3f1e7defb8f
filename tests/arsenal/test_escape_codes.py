"""Commands print the terminal escape codes in an application's text as text."""

import logging
import re
from pathlib import Path

import pytest
from click.testing import CliRunner

from superlearner import cli
from superlearner.errors import ProcessDied
from superlearner.otp import GenServer

CODE = "\x1b]0;another title\x07\x9b2J"


class Orders(GenServer):
    def handle_call(self, request, sender, state):
        raise ValueError(CODE)


class Cart:
    def add(self):
        raise ValueError(CODE)


def test_commands_write_out_escape_codes(world):
    cart = world.fresh()
    world.cluster.actor(Cart, name=cart)
    orders = world.cluster.create_sandbox(world.fresh(), Orders)
    with pytest.raises(ProcessDied):
        orders.call("Orders", "tea")
    for words in (
        ["op", "call_actor", cart, "--method", "add"],
        ["op", "list_events", "--sandbox", orders.id],
        ["history", "--sandbox", orders.id],
        ["status", CODE],
    ):
        printed = CliRunner().invoke(cli.main, words, color=True).output
        assert "another title" in printed, words
        assert not re.search("[\x1b\x07\x9b]", printed), words


def test_logged_warning_is_written_out(monkeypatch):
    logger = logging.getLogger(__name__)
    monkeypatch.setattr(logger, "propagate", False)  # to pytest's handlers
    monkeypatch.setattr(cli.main.get_command(None, "help"), "callback", lambda **_: logger.warning(CODE))
    assert CliRunner().invoke(cli.main, ["help"]).output == "\\x1b]0;another title\\x07\\x9b2J\n"


def test_commands_print_through_one_function():
    sources = Path(cli.__file__).parent.rglob("*.py")
    direct = [path.name for path in sources if re.search(r"click\.s?echo", path.read_text("utf-8"))]
    assert direct == ["output.py"], "Use superlearner.cli.output.echo."
