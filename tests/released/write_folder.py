"""Fill the folder of a ``sl.Cluster(state_dir=)``, and close the cluster. `record.py` runs it like `write_state.py`."""

import sys

import superlearner as sl


class Notes:
    def __init__(self):
        self.lines = []

    def add(self, line):
        self.lines.append(line)
        return self.lines


if __name__ == "__main__":
    with sl.Cluster(nodes=2, state_dir=sys.argv[1]) as cluster:
        rarely = sl.Checkpoint(every=300)  # so only closing saves them
        bare = cluster.create_sandbox("bare", "superlearner.cli.demo_app:Counter", checkpoint=rarely)
        for _ in range(3):
            bare.call("Counter", "increment")
        cluster.actor(Notes, name="notes", checkpoint=rarely).add("tea ☕").result()
