"""The patch of JupyterLite's files is applied completely or not at all."""

import pytest

from superlearner.teaching.site.preload import start_early

FILES = {
    "extensions/@jupyterlite/pyodide-kernel-extension/static/comlink.worker.1.js": "worker();",
    "service-worker.js": "serve();",
    "lab/index.html": "<head><script></script></head>",
    "repl/index.html": "<head><script></script></head>",
}


def write(site, files):
    for name, content in files.items():
        (site / name).parent.mkdir(parents=True, exist_ok=True)
        (site / name).write_text(content)


def test_known_layout_is_patched(tmp_path):
    write(tmp_path, FILES)
    assert start_early(tmp_path, "0.9.0") == ""
    assert all((tmp_path / name).read_text("utf-8") != content for name, content in FILES.items())


@pytest.mark.parametrize("missing", FILES)
def test_unknown_layout_is_left_unchanged_with_a_warning(tmp_path, missing):
    files = {name: content for name, content in FILES.items() if name != missing}
    write(tmp_path, files)
    assert "needs JupyterLite 0.9" in start_early(tmp_path, "0.9.0")
    assert {name: (tmp_path / name).read_text("utf-8") for name in files} == files
