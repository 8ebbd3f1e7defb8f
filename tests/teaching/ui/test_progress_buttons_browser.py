"""The course map's download and import buttons, and the class chart, in a real JupyterLab."""

import nbformat
import pytest

from superlearner.teaching.ui.classroom import Classroom
from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full]

EARLIER = "lesson,question,done,outcome,first\n02_someone_is_watching,hall,True,passed,wrong\n"


def test_imported_progress_is_shown_and_downloaded_again(tmp_path):
    cells = [nbformat.v4.new_code_cell("import superlearner as sl\nsl.progress()")]
    kernel = {"kernelspec": {"name": "python3", "display_name": "Python 3"}}
    nbformat.write(nbformat.v4.new_notebook(cells=cells, metadata=kernel), tmp_path / "map.ipynb")
    (tmp_path / "earlier.csv").write_text(EARLIER)
    with lab.jupyterlab(tmp_path) as url, lab.browser_page() as page:
        lab.open_notebook(page, url, "map.ipynb")
        lab.run_all(page)
        with page.expect_file_chooser() as chooser:
            page.get_by_role("button", name="Import progress").click()
        chooser.value.set_files(tmp_path / "earlier.csv")
        page.get_by_text("Imported earlier.csv: 1 done.").wait_for()
        page.get_by_role("row").filter(has_text="02 ·").get_by_text("1 of ").wait_for()
        with page.expect_download() as download:
            page.get_by_role("button", name="Download progress").click()
        classroom = Classroom([download.value.path()])
        assert [(step.question, step.done, step.wrong) for step in classroom.steps()] == [("hall", 1, 1)]

        (tmp_path / "class.html").write_text(classroom.to_html())
        page.goto((tmp_path / "class.html").as_uri())
        page.frame_locator("iframe").locator("canvas").first.wait_for()
