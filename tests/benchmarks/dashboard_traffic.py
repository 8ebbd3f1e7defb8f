"""The bytes that a notebook's dashboard of nine idle sandboxes sends, as its cluster ages.

    python tests/benchmarks/dashboard_traffic.py --minutes 15

It counts the whole messages of a real kernel, with their headers, and prints a line for each minute.
"""

import argparse
import json
import time

from jupyter_client.manager import run_kernel

DASHBOARD = """
import time
import superlearner as sl
from superlearner.teaching.content.shop import Hall

cluster = sl.Cluster(nodes=3)
halls = [cluster.create_sandbox(f"hall-{n}", Hall) for n in range(9)]
dashboard = sl.dashboard(cluster)
display(dashboard)
time.sleep(5)
"""


def bytes_per_second(client) -> float:
    """Measure one minute. The running cell keeps the dashboard from pausing without a browser."""
    total = 0
    start = time.monotonic()
    client.execute("time.sleep(60)")
    while time.monotonic() - start < 60:
        total += len(json.dumps(client.get_iopub_msg(timeout=60), default=str))
    return total / (time.monotonic() - start)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=15)
    minutes = parser.parse_args().minutes
    with run_kernel() as client:
        reply = client.execute_interactive(DASHBOARD, output_hook=lambda _: None)["content"]
        assert reply["status"] == "ok", reply
        try:
            for minute in range(1, minutes + 1):
                print(f"minute {minute}: {bytes_per_second(client) / 1000:.1f} kB/s", flush=True)
        finally:
            client.execute_interactive("dashboard.close(); cluster.close()")


if __name__ == "__main__":
    main()
