"""The command line shows where to start, and takes what people would type."""

import re

import pytest
from click.testing import CliRunner

from superlearner.arsenal import shared
from superlearner.cli.app import main
from superlearner.cli.op import command_of, from_words


def run(*words):
    return CliRunner().invoke(main, list(words))


def test_the_overview_begins_with_the_lab():
    assert re.findall(r"^  ([a-z]+)  ", run("--help").output, re.MULTILINE)[0] == "lab"


@pytest.mark.parametrize("group", ["lessons", "token", "op"])
def test_no_summary_is_cut_short(group):
    assert not re.search(r"\w(\.\.\.|…)$", run(group, "--help").output, re.MULTILINE)


def test_version_is_also_a_command():
    assert run("version").output == run("--version").output


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("shop", {"id": "shop"}),
        ("shop --skip-call", {"id": "shop", "skip_call": True}),
        ("--skip-call shop", {"id": "shop", "skip_call": True}),
        ("--skip-call --json shop", {"id": "shop", "skip_call": True}),
        ("--skip-call true shop", {"id": "shop", "skip_call": True}),
        ("shop --skip-call false", {"id": "shop", "skip_call": False}),
        ("--skip-call=false shop", {"id": "shop", "skip_call": False}),
        ("--url --skip-call shop", {"id": "shop"}),
        ("-- --skip-call", {"id": "--skip-call"}),
    ],
)
def test_a_flag_needs_no_value(words, expected):
    operation = shared().get("restart_sandbox")
    parsed = command_of(operation).make_context("restart_sandbox", words.split())
    assert from_words(operation, parsed.params) == expected
