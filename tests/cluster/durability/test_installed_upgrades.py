"""A reload cannot replace an installed package, and says so; a restart does."""

import os
import shutil
import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow

PROGRAM = """
import importlib, os, pathlib, pytest
import superlearner as sl

def install(price, folder=os.environ["LIBRARY"]):
    pathlib.Path(folder, "pricing").mkdir(parents=True, exist_ok=True)
    pathlib.Path(folder, "pricing/rates.py").write_text(f"PRICE = {price}")
    pathlib.Path(folder, "pricing/__init__.py").write_text(
        "from pricing import rates\\n"
        "class Prices:\\n"
        "    quotes = 0\\n"
        "    def quote(self):\\n"
        "        self.quotes += 1\\n"
        "        return rates.PRICE, self.quotes\\n"
    )
    importlib.invalidate_caches()

install(99)
import pricing

class Shop:
    def price(self):
        return pricing.rates.PRICE

with sl.Cluster(nodes=1) as cluster:
    prices = cluster.actor(pricing.Prices, name="prices", durable=True)
    cluster.actor(Shop, name="shop")
    sandbox = cluster.sandbox("prices")
    refused = r"another version of pricing.rates.*sandbox\\('prices'\\).restart\\(\\)"

    install(99)
    sandbox.reload(pricing.Prices)

    install(120)
    with pytest.raises(sl.errors.ReloadFailed, match=refused):
        sandbox.reload(pricing.Prices)
    with pytest.warns(UserWarning, match="still runs the version of pricing.*restart"):
        cluster.sandbox("shop").reload(Shop)
    assert prices.quote().result() == (99, 1)
    sandbox.restart()
    assert prices.quote().result() == (120, 2)
    sandbox.reload(pricing.Prices)

    only_in_client = os.environ["LIBRARY"] + "/client"
    install(150, only_in_client)
    pricing.__path__[:] = [only_in_client + "/pricing"]
    importlib.reload(pricing.rates)
    with pytest.raises(sl.errors.ReloadFailed, match=refused):
        sandbox.reload(pricing.Prices)
"""


BY_VALUE = """
import importlib, pathlib, pickle, subprocess, sys, warnings
import pytest
import superlearner as sl

def write(price):
    pathlib.Path("src/shop.py").write_text(f"class Prices:\\n    def quote(self):\\n        return {price}\\n")

write(1)
import shop

RESTART = '''
import pickle, sys, superlearner as sl
address, security = pickle.load(sys.stdin.buffer)
sl.connect(address, security=security).sandbox("prices").restart()
'''
warnings.simplefilter("error", UserWarning)
with sl.Cluster(nodes=1) as cluster:
    prices = cluster.actor(shop.Prices, name="prices")
    sandbox = cluster.sandbox("prices")
    sandbox.restart()

    write(200)
    with pytest.warns(UserWarning, match="shop has changed.*reload"):
        sandbox.restart()
    keys = pickle.dumps((cluster.address, cluster.security))
    without_the_import = subprocess.run([sys.executable, "-c", RESTART], input=keys, capture_output=True, check=True)
    assert b"shop has changed" in without_the_import.stderr
    sandbox.reload(shop.Prices)  # still the code that was imported
    with pytest.warns(UserWarning, match="shop has changed"):
        sandbox.restart(skip_call=True)
    assert prices.quote().result() == 1

    sandbox.reload(importlib.reload(shop).Prices)
    sandbox.restart()
    assert prices.quote().result() == 200
"""


def test_a_restart_warns_that_it_keeps_the_old_code_of_a_package_below_the_script(tmp_path):
    (tmp_path / "src").mkdir()
    path = os.pathsep.join(filter(None, [str(tmp_path / "src"), os.environ.get("PYTHONPATH")]))
    env = os.environ | {"PYTHONPATH": path, "PYTHONDONTWRITEBYTECODE": "1"}
    subprocess.run([sys.executable, "-c", BY_VALUE], cwd=tmp_path, env=env, timeout=180, check=True)


IN_A_COPY = """
import pathlib
import shop
from superlearner.cluster.client.connection.validation import serialized_application
from superlearner.sandbox.payloads.sent_sources import warn_of_changed_modules

stored = pathlib.Path("application")
if not stored.exists():
    stored.write_bytes(serialized_application(shop.Prices))
warn_of_changed_modules("prices", stored.read_bytes())
"""


def test_a_copy_of_a_project_is_compared_with_its_own_files(tmp_path):
    def warns(folder):
        command = [sys.executable, "-B", "-c", IN_A_COPY]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=180, check=True)
        return "shop has changed" in done.stderr

    original = tmp_path / "original"
    original.mkdir()
    (original / "shop.py").write_text("class Prices:\n    rate = 1\n")
    assert not warns(original)
    copy = shutil.copytree(original, tmp_path / "copy")
    (copy / "shop.py").write_text("class Prices:\n    rate = 2\n")
    assert warns(copy)


def test_every_imported_module_of_a_package_is_compared(tmp_path):
    def warning():
        command = [sys.executable, "-B", "-c", f"import unrelated\n{IN_A_COPY}"]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=180, check=True)
        return done.stderr

    package = tmp_path / "shop"
    package.mkdir()
    (package / "__init__.py").write_text("from shop.prices import Prices\n")
    (package / "prices.py").write_text("from shop.config import RATE\nclass Prices:\n    rate = RATE\n")
    edited = [package / "config.py", package / "never_imported.py", tmp_path / "unrelated.py"]
    for file in edited:
        file.write_text("RATE = 1\n")
    assert "has changed" not in warning()
    for file in edited:
        file.write_text("RATE = 22\n")
    assert "the source of shop.config has changed" in warning()


def test_a_changed_package_is_refused_until_a_restart_runs_it(tmp_path):
    library = tmp_path / "site-packages"
    project = tmp_path / "project"
    library.mkdir()
    project.mkdir()
    path = os.pathsep.join(filter(None, [str(library), os.environ.get("PYTHONPATH")]))
    env = os.environ | {"LIBRARY": str(library), "PYTHONPATH": path, "PYTHONDONTWRITEBYTECODE": "1"}
    subprocess.run([sys.executable, "-c", PROGRAM], cwd=project, env=env, timeout=180, check=True)
