"""A client in a process of its own, which runs the code that a test sends it."""

import json
import pickle
import subprocess
import sys

#: A script that executes lines of JSON as a notebook executes cells, and prints their `result`.
SCRIPT = """
import importlib, json, pickle, sys, traceback, warnings
import superlearner as sl
from superlearner.otp import GenServer, Reply, child

sys.dont_write_bytecode = True
address, security = pickle.loads(bytes.fromhex(input()))

def import_again(*modules):
    for module in modules:
        sys.modules.pop(module, None)
    importlib.invalidate_caches()
    return [importlib.import_module(module) for module in modules][-1]

with sl.connect(address, security=security) as cluster, warnings.catch_warnings(record=True) as warned:
    warnings.filterwarnings("always", module="<superlearner>")
    for line in sys.stdin:
        try:
            result = None
            exec(json.loads(line))
            print(json.dumps([repr(result), None]), flush=True)
        except Exception:
            print(json.dumps([None, traceback.format_exc()]), flush=True)
"""


class Program:
    def __init__(self, folder, connection):
        self.folder = folder
        (folder / "script.py").write_text(SCRIPT)
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.process = subprocess.Popen([sys.executable, "script.py"], cwd=folder, text=True, **pipes)
        print(
            pickle.dumps((connection.address, connection.security)).hex(), file=self.process.stdin, flush=True
        )

    def run(self, source):
        print(json.dumps(source), file=self.process.stdin, flush=True)
        result, error = json.loads(self.process.stdout.readline())
        assert error is None, error
        return result

    def __call__(self, expression):
        return self.run(f"result = {expression}")

    def warnings(self):
        return self.run(
            "result = [str(w.message) for w in warned if 'version' in str(w.message)]; warned.clear()"
        )
