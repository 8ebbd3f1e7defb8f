"""Collections on real processes: a script that is interrupted, edited and run again, and Dask's tasks."""

import shutil
import subprocess
import sys

import pytest

SCRIPT = """
import os, signal, sys, time
import superlearner as sl

class Cart:
    def __init__(self, key):
        self.items = []

    def add(self, item):
        self.items.append(item)
        return self.items

def interrupt(event):
    if event.sandbox == "carts-1-of-3":
        os.kill(os.getpid(), signal.SIGINT)

signal.signal(signal.SIGINT, signal.default_int_handler)
with sl.Cluster(nodes=1, state_dir=sys.argv[1]) as cluster:
    if "interrupt" in sys.argv:
        cluster.subscribe(interrupt, "sandbox_created")
    carts = cluster.actors(Cart, name="carts", shards=3, if_exists="reload")
    while "interrupt" in sys.argv:  # the event may arrive after the declaration has returned
        time.sleep(0.01)
    if "task" in sys.argv:
        with cluster.get_client() as client:
            client.submit(lambda cart: cart.add("jam").result(), carts["ann"]).result()
    print([carts[key].add("tea").result() for key in ("ann", 1)])
"""


@pytest.mark.full
@pytest.mark.timeout(180)
def test_entities_survive_an_interrupt_a_renamed_class_and_a_backup(tmp_path):
    def run(script, *arguments):
        (tmp_path / "shop.py").write_text(script, encoding="utf-8")
        command = [sys.executable, "shop.py", *arguments]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert "KeyboardInterrupt" in run(SCRIPT, "state", "interrupt").stderr
    ended = run(SCRIPT, "state", "task")
    assert ended.stdout == "[['jam', 'tea'], ['tea']]\n", ended.stderr

    shutil.copytree(tmp_path / "state", tmp_path / "backup")
    edited = SCRIPT.replace("Cart", "Basket").replace("append(item)", "append(item.upper())")
    ended = run(edited, "backup")
    assert (ended.stdout, ended.stderr) == ("[['jam', 'tea', 'TEA'], ['tea', 'TEA']]\n", "")
