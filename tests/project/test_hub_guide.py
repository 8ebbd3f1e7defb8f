"""What can be checked of the JupyterHub guide without a hub. ``test_jupyterhub.py`` follows all of it."""

import json
import re
from pathlib import Path

from traitlets.config import Config

from superlearner.cli.doctor import collaboration
from superlearner.teaching.definition.progress_path import CLASS_VARIABLE
from superlearner.teaching.export.parsing import FILE_LIMIT

DOCS = Path(__file__).parents[2] / "docs"
GUIDE = (DOCS / "jupyterhub.md").read_text("utf-8")


def test_the_configuration_turns_on_the_course_panel_and_the_copies_for_the_teacher():
    config = Config()
    (recipe,) = re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)
    exec(recipe, {"c": config})
    environment = config.Spawner.environment
    assert config.Spawner.default_url.startswith(f"/lab/tree/{environment['SUPERLEARNER_WORK_DIR']}/")
    assert f"-m 3753 -g teachers {environment[CLASS_VARIABLE]}\n" in GUIDE


def test_the_advised_memory_limit_is_above_the_measured_peak():
    (peak,) = re.findall(r"memory peaked at\s\*\*([\d.]+) GB", (DOCS / "performance.md").read_text("utf-8"))
    (limit,) = re.findall(r"llow ([\d.]+) GB on a laptop", (DOCS / "teaching.md").read_text("utf-8"))
    assert float(limit) > float(peak)


def test_the_proxy_admits_the_largest_file_that_marking_reads():
    (megabytes,) = re.findall(r"`client_max_body_size (\d+)m`", GUIDE)
    assert int(megabytes) * 2**20 >= FILE_LIMIT


def test_doctor_gives_the_guides_remedy_for_jupyter_collaboration(tmp_path, monkeypatch):
    monkeypatch.setenv("JUPYTER_PATH", str(tmp_path))
    monkeypatch.setenv("JUPYTER_CONFIG_PATH", str(tmp_path))
    assert list(collaboration()) == []

    (tmp_path / "labextensions/@jupyter/docprovider-extension").mkdir(parents=True)
    (finding,) = collaboration()
    remedy = finding.advice.split("`")[1]
    assert not finding.ok
    assert remedy in GUIDE

    (tmp_path / "labconfig").mkdir()
    disabled = {"disabledExtensions": {remedy.split()[-1]: True}}
    (tmp_path / "labconfig/page_config.json").write_text(json.dumps(disabled))
    assert [finding.ok for finding in collaboration()] == [True]
