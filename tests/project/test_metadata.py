"""The package's metadata agrees with what its code assumes."""

import re
import runpy
import ssl
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from pygments.styles import STYLE_MAP

from superlearner.cli import doctor
from superlearner.cluster.wire.tls import make_unused_defaults
from superlearner.errors import Unsupported

ROOT = Path(__file__).parents[2]
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
PROJECT = PYPROJECT["project"]


def test_the_source_distribution_has_what_the_wheel_needs_but_no_recording_of_a_release():
    """With ``include``, a name such as ``notebooks`` would also match the folders of the recordings."""
    targets = PYPROJECT["tool"]["hatch"]["build"]["targets"]
    included = targets["sdist"]["only-include"]
    assert {Path(path).parts[0] for path in targets["wheel"]["only-include"]} <= set(included)
    assert not any(Path(path).parts[0] == "tests" for path in included)


def test_doctor_knows_the_newest_listed_python():
    versions = [one.rpartition(" ")[2] for one in PROJECT["classifiers"] if "Python :: 3." in one]
    assert max(tuple(map(int, one.split("."))) for one in versions) == doctor.NEWEST_TESTED


def test_doctor_only_warns_of_a_newer_python(monkeypatch):
    monkeypatch.setattr(doctor, "NEWEST_TESTED", (3, 10))
    [warning] = [check for check in doctor.python() if not check.ok]
    assert "is newer than 3.10" in warning.line()
    assert not warning.needed


@pytest.mark.parametrize("option", ["pygments_style", "pygments_dark_style"])
def test_docs_extra_provides_the_highlighting_styles(option):
    """Older versions of furo do not depend on accessible-pygments."""
    style = runpy.run_path(ROOT / "superlearner/teaching/site/reading/theme/conf.py")[option]
    declared = {Requirement(one).name for one in PROJECT["optional-dependencies"]["docs"]}
    assert style in STYLE_MAP or (style.startswith("a11y-") and "accessible-pygments" in declared)


def test_the_description_has_no_relative_link():
    assert not re.search(r"\]\((?!https://)", PROJECT["readme"]["text"])


def test_the_licence_of_bundled_code_is_declared():
    declared = [(ROOT / name).read_text("utf-8").strip() for name in PROJECT["license-files"]]
    scripts = "".join(path.read_text("utf-8") for path in ROOT.glob("superlearner/views/static/*.js"))
    (bundled,) = re.findall(r"/\* Includes \S+\n\n(.*?)\*/", scripts, re.DOTALL)
    assert bundled.strip() in declared
    assert bundled.startswith("BSD 3-Clause")
    assert "BSD-3-Clause" in PROJECT["license"].split(" AND ")


def declare_old_tornado(folder):
    (folder / "tornado-6.5.dist-info").mkdir()
    (folder / "tornado-6.5.dist-info/METADATA").write_text("Name: tornado\nVersion: 6.5\n")


def test_a_failure_names_a_dependency_only_if_it_is_too_old(tmp_path, monkeypatch):
    # In Tornado 6.5, this is the context itself.
    monkeypatch.setattr("tornado.netutil._client_ssl_defaults", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    with pytest.raises(TypeError):
        make_unused_defaults()

    declare_old_tornado(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(Unsupported, match=r"requires tornado>=6\.6, but 6\.5 is installed.*pip install"):
        make_unused_defaults()


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.parametrize("method", ["spawn", "auto"])
def test_a_start_names_an_old_dependency_without_a_traceback(method, tmp_path, monkeypatch, own_folders):
    declare_old_tornado(tmp_path)
    (tmp_path / "sitecustomize.py").write_text(
        "from tornado import netutil\nnetutil._client_ssl_defaults = netutil._client_ssl_defaults()\n"
    )
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.setenv("DASK_SUPERLEARNER__START_METHOD", method)
    command = [sys.executable, "-m", "superlearner", "start"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode != 0
    assert "but 6.5 is installed" in done.stderr
    assert "Traceback" not in done.stderr
