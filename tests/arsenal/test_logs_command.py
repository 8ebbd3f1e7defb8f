"""``superlearner logs``, and the reader behind ``--follow``."""

import os
import subprocess
import sys

import pytest
from click.testing import CliRunner

import superlearner as sl
from superlearner.cli.app import main
from superlearner.cluster.client.sandboxes.log_reader import LogReader
from superlearner.testing import VirtualCluster


class Printer:
    def say(self, text):
        sys.stdout.write(f"{text}\n")

    def die(self):
        os._exit(3)


def test_reader_repeats_and_loses_nothing():
    with VirtualCluster() as cluster:
        printer = cluster.actor(Printer, name="printer", node="alpha")
        sandbox = cluster.sandbox("printer")
        reader = LogReader(sandbox)

        def read_after(text):
            printer.say(text).result()
            return cluster.run(reader.read())

        for _ in range(5):  # identical lines, beyond what the node keeps
            assert read_after("é" * 10_000) == "é" * 10_000 + "\n"
        assert "34,465 bytes skipped" in read_after("x" * 100_000)

        printer.say("before").result()
        sandbox.restart()
        before, marker, after = read_after("after").splitlines()
        assert (before, after) == ("before", "after")
        assert "exited" in marker

        printer.say("unread").result()
        sandbox.migrate("beta")
        assert read_after("there") == "unread\n--- migrated from alpha ---\nthere\n"
        cluster.chaos.kill_node("beta")
        assert read_after("there") == "there\n"
        assert cluster.run(reader.read()) == ""


def test_logs_stay_text_and_outlive_a_failure(world, cluster):
    name = world.fresh()
    printer = cluster.actor(Printer, name=name, restart="temporary", durable=False)
    printer.say("\x1b]0;title\x07hello").result()
    expected = "\\x1b]0;title\\x07hello\n"
    assert CliRunner().invoke(main, ["logs", name]).stdout == expected
    with pytest.raises(sl.ProcessDied):
        printer.die().result()
    assert CliRunner().invoke(main, ["logs", name]).stdout.startswith(expected)


@pytest.mark.slow
def test_follow_continues_after_a_migration_and_ends_with_the_sandbox(world, cluster):
    name = world.fresh()
    printer = cluster.actor(Printer, name=name, node="alpha")
    printer.say("one").result()
    command = [sys.executable, "-m", "superlearner", "logs", name, "--follow"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as following:
        try:
            assert following.stdout.readline() == "one\n"
            cluster.migrate_sandbox(name, "beta")
            printer.say("two").result()
            assert following.stdout.readline() == "--- migrated from alpha ---\n"
            assert following.stdout.readline() == "two\n"
            cluster.destroy_sandbox(name)
            assert name in following.communicate(timeout=30)[1]
        finally:
            following.kill()
