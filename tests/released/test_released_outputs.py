"""The outputs that each release saved in a notebook still display in JupyterLab, next to those of this version."""

import re
import subprocess
import sys

import pytest

from tests.support.pace import scaled
from tests.support.released.releases import RELEASES
from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full]


def test_the_saved_outputs_of_all_releases_display_in_one_notebook(tmp_path, monkeypatch):
    import nbformat
    from nbformat.sign import NotebookNotary
    from playwright.sync_api import expect

    subprocess.run(
        [sys.executable, "-m", "tests.support.released.saved_notebook", tmp_path / "saved.ipynb"], check=True
    )
    shown = [
        (folder.name, output)
        for folder in (*RELEASES, tmp_path)
        for cell in nbformat.read(folder / "saved.ipynb", 4).cells
        for output in cell.outputs
        if output.get("data", {}).keys() & {"text/html", "image/svg+xml"}
    ]
    assert {name for name, _ in shown} == {folder.name for folder in (*RELEASES, tmp_path)}
    notebook = nbformat.v4.new_notebook(
        cells=[nbformat.v4.new_code_cell(f"# {name}", outputs=[output]) for name, output in shown],
        metadata={"kernelspec": {"name": "python3", "display_name": "Python 3"}},
    )
    nbformat.write(notebook, tmp_path / "all.ipynb")
    monkeypatch.setenv("JUPYTER_DATA_DIR", str(tmp_path))
    notary = NotebookNotary(data_dir=str(tmp_path))
    notary.sign(nbformat.read(tmp_path / "all.ipynb", 4))
    notary.store.close()

    with lab.jupyterlab(tmp_path) as url, lab.browser_page() as page:
        page.set_default_timeout(scaled(30_000))
        lab.open_notebook(page, url, "all.ipynb")
        for number, (name, output) in enumerate(shown):
            area = page.locator(".jp-OutputArea").nth(number)
            area.scroll_into_view_if_needed()
            area.locator(".jp-RenderedHTML, .jp-RenderedSVG").wait_for()
            if "data-sl-" in output.data.get("text/html", ""):
                viewer = area.locator(".sl-replay")
                viewer.locator(".position", has_text=re.compile("Step|Replay")).wait_for()
                viewer.get_by_role("button", name="Next").press("Home")
                first = viewer.locator(".position").inner_text()
                viewer.get_by_role("button", name="Next").click()
                expect(viewer.locator(".position"), name).not_to_have_text(first)
                expect(viewer.locator(".controls"), name).to_have_css("display", "flex")
