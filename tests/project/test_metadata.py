"""What the package tells an index, and what it requires."""

import re
import ssl
import tomllib

import pytest

from superlearner.cluster.wire.tls import make_unused_defaults
from superlearner.errors import Unsupported
from tests.support.manual_kit import ROOT

PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]


def test_the_description_has_no_relative_link():
    assert not re.search(r"\]\((?!https://)", PROJECT["readme"]["text"])


def test_the_licence_of_bundled_code_is_declared():
    declared = [(ROOT / name).read_text("utf-8").strip() for name in PROJECT["license-files"]]
    scripts = "".join(path.read_text("utf-8") for path in ROOT.glob("superlearner/views/static/*.js"))
    (bundled,) = re.findall(r"/\* Includes \S+\n\n(.*?)\*/", scripts, re.DOTALL)
    assert bundled.strip() in declared
    assert bundled.startswith("BSD 3-Clause")
    assert "BSD-3-Clause" in PROJECT["license"].split(" AND ")


def test_a_failure_names_a_dependency_only_if_it_is_too_old(tmp_path, monkeypatch):
    # In Tornado 6.5, this is the context itself.
    monkeypatch.setattr("tornado.netutil._client_ssl_defaults", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    with pytest.raises(TypeError):
        make_unused_defaults()

    (tmp_path / "tornado-6.5.dist-info").mkdir()
    (tmp_path / "tornado-6.5.dist-info/METADATA").write_text("Name: tornado\nVersion: 6.5\n")
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(Unsupported, match=r"requires tornado>=6\.6, but 6\.5 is installed.*pip install"):
        make_unused_defaults()
