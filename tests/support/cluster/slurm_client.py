"""A client for `network_kit.Remote` on Slurm's login host, which evaluates one expression per line."""

import io
import itertools
import logging
import os
import runpy
import subprocess
import sys
import threading
from collections import Counter
from contextlib import ExitStack, redirect_stdout

from distributed import Client
from distributed.utils import get_ip

import superlearner as sl
from tests.support.cluster.network_client import tell


class Book:
    def __init__(self):
        self.entries = []

    def add(self, entry):
        self.entries.append(entry)

    def read(self):
        return self.entries


class Ledger:
    """Writes to an actor, and remembers what it has acknowledged."""

    def __init__(self, name, **options):
        self._options = {"name": name, "get_if_exists": True, **options}
        self._numbers = itertools.count()
        self._acknowledged = set()
        self._errors = []
        self._pause = threading.Event()
        self._writer = None

    def attach(self, cluster):
        self._book = cluster.actor(Book, **self._options)

    def write(self):
        entry = next(self._numbers)
        try:
            self._book.add(entry).result(300)
        except Exception as error:
            self._errors.append(repr(error))
        else:
            self._acknowledged.add(entry)

    def keep_writing(self):
        def write():
            while not self._pause.wait(0.1):
                self.write()

        self._pause.clear()
        self._writer = threading.Thread(target=write, daemon=True)
        self._writer.start()

    def audit(self):
        """Stop writing; return what has gone wrong since the last audit."""
        self._pause.set()
        if self._writer is not None:
            self._writer.join()
        held = Counter(self._book.read().result(300))
        found = {
            "lost": len(self._acknowledged - held.keys()),
            "doubled": held.total() - len(held),
            "errors": self._errors,
        }
        sys.stderr.write(f"{self._options['name']}: {len(self._acknowledged)} acknowledged, {found}\n")
        self._acknowledged &= held.keys()
        self._errors = []
        return {what: value for what, value in found.items() if value}


class Program(logging.Handler):
    """A program with a job queue, its two ledgers, and the warnings that it was shown."""

    def __init__(self):
        super().__init__(logging.WARNING)
        self.warnings = []
        self.stack = ExitStack()
        # The plain actor's latest entries depend on its final checkpoint.
        self._ledgers = [
            Ledger("plain", checkpoint=sl.Checkpoint(every=10)),
            Ledger("durable", durable=True),
        ]

    def emit(self, record):
        self.warnings.append(record.getMessage())
        sys.stderr.write(f"{record.getMessage()}\n")

    def open(self, **options):
        from dask_jobqueue import SLURMCluster  # only the suite `deployments` installs it

        self.slurm = self.stack.enter_context(
            SLURMCluster(cores=2, memory="4 GB", interface="eth0", **options)
        )
        self.client = self.stack.enter_context(Client(self.slurm))
        self.cluster = self.stack.enter_context(sl.connect(self.slurm, state_dir="state"))

    def attach(self):
        for ledger in self._ledgers:
            ledger.attach(self.cluster)

    def write(self):
        for ledger in self._ledgers * 20:
            ledger.write()

    def keep_writing(self):
        self.write()
        for ledger in self._ledgers:
            ledger.keep_writing()

    def audit(self):
        return [ledger.audit() for ledger in self._ledgers]


def run(command):
    return subprocess.run(command.split(), capture_output=True, text=True, check=True).stdout.split()


def output_of(script):
    with redirect_stdout(io.StringIO()) as output:
        runpy.run_path(script, run_name="__main__")
    return output.getvalue()


def main(folder):
    os.chdir(folder)
    get_ip.__defaults__ = ("127.0.0.1", 80)  # Dask would look for a route to a public address
    program = Program()
    logging.getLogger("superlearner").addHandler(program)
    known = {"program": program, "run": run, "output_of": output_of}
    with program.stack:
        tell([True, "ready"])
        for line in sys.stdin:
            tell([True, eval(line, known)])


if __name__ == "__main__":
    main(sys.argv[1])
