"""How long the dashboard takes to draw a selection among 1,000 simulated sandboxes on 20 nodes, in JupyterLab.

    python tests/benchmarks/dashboard_selection.py

Each time is from the click to the next painted frame that shows that part. The target for the selection, with the
panel, the timeline and the events, is 200 ms. The other parts need the kernel.
"""

import statistics
import tempfile
from pathlib import Path

from tests.support.views import lab

CELL = """\
from superlearner.examples.hall import Hall
from superlearner.testing import VirtualCluster

cluster = VirtualCluster(nodes=20)
for number in range(1000):
    cluster.create_sandbox(f"hall-{number}", Hall)
cluster.sleep(6)
cluster"""
SELECT = """async (root, index) => {
    const card = root.querySelectorAll("[data-thing][data-epoch]")[index];
    const id = card.dataset.thing;
    const parts = {
        selection: () => root.querySelector(".details h3").textContent.endsWith(id),
        state: () => root.querySelector(".state-tree li"),
        buttons: () => root.querySelector(".actions button"),
        charts: () => root.querySelector(`.sl-plot[aria-label*="${id} calls"]`),
    };
    const began = performance.now();
    card.click();
    return Object.fromEntries(await Promise.all(Object.entries(parts).map(async ([name, isDrawn]) => {
        do await new Promise(requestAnimationFrame); while (!isDrawn());
        await new Promise(setTimeout);
        return [name, performance.now() - began];
    })));
}"""


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        lab.write_notebook(Path(folder, "board.ipynb"), CELL)
        with lab.jupyterlab(Path(folder)) as url, lab.browser_page(1366, 650) as page:
            page.set_default_timeout(240_000)
            lab.open_notebook(page, url, "board.ipynb")
            lab.start_all(page)
            page.locator(".sl-plot[data-ready]").nth(2).wait_for()
            board = page.locator(".sl-dashboard")
            board.evaluate("board => board.scrollIntoView()")
            rounds = []
            for index in range(15):
                page.wait_for_timeout(700)
                rounds.append(board.evaluate(SELECT, index))
            for part in rounds[0]:
                times = [each[part] for each in rounds]
                print(f"{part}: median {statistics.median(times):.0f} ms, maximum {max(times):.0f} ms")

            requests = []
            page.expose_function("sent", lambda: requests.append(1))
            page.get_by_label("Close the details").click()
            page.evaluate("""() => jupyterapp.shell.currentWidget.sessionContext.session.kernel.anyMessage
                .connect((_, { msg }) => msg.content.data?.content?.ask && sent())""")
            page.wait_for_timeout(5000)
            print(f"requests in 5 s with the panel closed: {len(requests)}")


if __name__ == "__main__":
    main()
