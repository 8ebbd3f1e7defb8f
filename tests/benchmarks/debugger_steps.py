"""How long the protocol debugger takes to respond on a run of 500 steps with five members, in JupyterLab.

    python tests/benchmarks/debugger_steps.py

The run has a picture of the logs, and shows its code.
Each time is from the key press to the next painted frame that shows the result. The target is 100 ms.
"""

import statistics
import tempfile
from pathlib import Path

from tests.support.views import lab

CELL = """\
from tests.support.testing import raft
from superlearner.testing import Cell, Row

def logs(run):
    for name, node in run.states.items():
        cells = {
            index: Cell(str(command), f"term {term}", term, dashed=index > node.commit)
            for index, (term, command) in enumerate(node.log, 1)
        }
        yield Row(name, cells, f"term {node.term}", heading="index")

run = raft.network(nodes=5, picture=logs).run()
while len(run.steps) < 500 or len(run.in_flight) < 4:
    for name, node in run.states.items():
        if node.leader == name and not run.in_flight:
            run.request(name)
    run.sleep(0.01)
for _ in range(5):
    run.request(next(name for name, node in run.states.items() if node.leader == name))
run"""
PRESS = """async (root, key) => {
    const began = performance.now();
    root.dispatchEvent(new KeyboardEvent("keydown", { key }));
    do await new Promise(requestAnimationFrame); while (root.ariaBusy);
    await new Promise(setTimeout);
    return performance.now() - began;
}"""


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        lab.write_notebook(Path(folder, "run.ipynb"), CELL)
        with lab.jupyterlab(Path(folder)) as url, lab.browser_page(1366, 768) as page:
            page.set_default_timeout(120_000)
            lab.open_notebook(page, url, "run.ipynb")
            lab.start_all(page)
            debugger = page.locator(".sl-debugger")
            print(debugger.locator(".position", has_text="Step").text_content())
            for part in (".picture .tile", ".code-line.ran"):
                debugger.locator(part).first.wait_for()
            for name, key in (("deliver a message", "d"), ("select a step", "ArrowLeft")):
                times = [debugger.evaluate(PRESS, key) for _ in range(20)]
                print(f"{name}: median {statistics.median(times):.0f} ms, maximum {max(times):.0f} ms")


if __name__ == "__main__":
    main()
