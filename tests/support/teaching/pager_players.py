"""Scripted players of the pager. They know only the handbook, the panel's text and the REST API.

python -m tests.support.teaching.pager_players SEEDS [--on local] [--blind] plays that many seeds of each cause.
"""

import argparse
import re
from contextlib import closing, contextmanager, suppress
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory

import superlearner as sl
from superlearner.teaching import Progress, lesson
from superlearner.teaching.content.pager.causes import CAUSES
from superlearner.teaching.content.pager.panel import END, LET_IN, NEXT, Pager
from superlearner.teaching.content.pager.plan import HALLS, SANDBOXES, seeds_with
from superlearner.teaching.content.rest import open_api
from superlearner.testing import VirtualCluster


class Player:
    def __init__(self, cluster, pager, api):
        self.cluster = cluster
        self.pager = pager
        self.api = api

    def press(self, label):
        self.pager.buttons[label].click()
        self.pager._opening._has_begun.wait(
            60
        )  # a simulation would race ahead of the thread that opens the shop
        self.wait(lambda: not self.pager.is_busy)

    def wait(self, condition, seconds=240):
        deadline = self.cluster.time() + seconds
        while not condition():
            assert self.cluster.time() < deadline, self.pager.text()
            self.cluster.sleep(0.25)

    def begin(self, seed):
        self.pager.seed.value = str(seed)
        self.press(NEXT)
        screen = self.pager.text()
        assert "The page." in screen, screen
        self.page = re.search(r"The page\. (.*)", screen)[1]
        self.prefix = re.search(r"begin with (\S+)-\.", screen)[1]

    def let_in(self):
        """Make a move; return whether all its customers were served."""
        self.press(LET_IN)
        return "4 of 4 customers" in self.pager.text()

    def end(self, cause=None, culprit=None):
        if cause:
            self.pager.cause.value = CAUSES[cause].name
            self.pager.culprit.value = culprit
        while self.pager.night.score is None:
            self.press(END)
        self.wait(lambda: not self.pager.is_running)
        return self.pager.night.score

    def get(self, path, **query):
        return self.api.get(f"/distributed/{path}", **query)

    def post(self, path, body=None, **query):
        return self.api.post(f"/distributed/{path}", body, **query)

    def at(self, name, path):
        return f"sandboxes/{self.prefix}-{name}/{path}"

    def call(self, name, method, *args):
        return self.post(self.at(name, "calls"), {"method": method, "args": args})

    def nodes_of(self):
        boxes = self.get("sandboxes")["sandboxes"]
        return {box["id"].removeprefix(f"{self.prefix}-"): box["node"] for box in boxes}

    def newest(self, name, metric):
        samples = self.get(self.at(name, "metrics"))["samples"][-3:]
        return [sample.get(metric) or 0 for sample in samples]

    def state_of(self, name):
        return str(self.get(self.at(name, "processes/actor/state")))

    def has_released(self, name):
        return len(self.get(self.at(name, "versions"))["versions"]) > 1

    def migrate(self, name, node):
        self.post(self.at(name, "migrations"), {"node": node})


def detective(player):
    """Diagnose from the evidence, repair, and let customers in once."""
    player.cluster.sleep(12)  # as long as a learner takes to open the dashboard
    diagnosis = _repair(player)
    player.cluster.sleep(5)
    player.let_in()
    return player.end(*diagnosis)


def _repair(player):
    node = player.nodes_of()
    shows = [hall for hall in HALLS if hall in player.page or "all shows" in player.page]
    down = sorted(one["name"] for one in player.get("nodes")["nodes"] if one["status"] == "down")
    if len(down) == 2:
        for name in down:
            player.api.delete(f"/distributed/nodes/{name}", confirm=True)
        player.post("nodes", {"name": "delta"})
        player.wait(lambda: all(box["status"] == "running" for box in player.get("sandboxes")["sandboxes"]))
        if len({player.nodes_of()[hall] for hall in HALLS}) == 1:
            player.migrate("jazz", "auto")
        return "lost_quorum", " and ".join(down)

    silent = [
        one["sandbox"].removeprefix(f"{player.prefix}-")
        for one in player.get("processes")["sandbox_failures"]
    ]
    if len(silent) > 1:
        for name in {"web", *HALLS} & set(silent):
            player.migrate(name, node["prices"])
        return "one_way_cut", node[silent[0]]
    if silent:
        player.post(player.at(silent[0], "restarts"))
        player.wait(lambda: max(player.newest("prices", "queue")) < 4)
        return "frozen_sandbox", silent[0]

    if "no ticket" in player.page:
        return _repair_the_mail(player)
    if "already sold" in player.page:
        (hall,) = shows
        if "(adult)" in player.page:
            player.call(hall, "recount")
            return "old_backup", hall
        player.post(player.at(hall, "rollbacks"))
        return "bad_release", hall
    if player.get(player.at("web", "supervisors/root/restarts"))["restarts"]:
        player.post(player.at("web", "supervisors/root/children/Banners/terminations"), confirm=True)
        return "crash_loop", "web"
    if min(player.newest("prices", "queue")) > 5:
        player.call("app", "set_attempts", 1)
        player.wait(lambda: max(player.newest("prices", "queue")) < 4)
        return "retry_storm", "app"
    if node["jazz"] == node["opera"]:
        player.migrate("jazz", node["prices"])
        return "crowded_node", node["opera"]
    if "(adult)" in player.page:
        (hall,) = shows
        player.migrate(hall, node["prices"])
        return "slow_link", " and ".join(sorted([node[hall], node["prices"]]))
    if len(shows) == 2 and "'10'" in player.state_of("prices").replace('"', "'"):
        player.call("prices", "set_price", "student", 10)
        return "bad_data", "prices"
    culprit = shows[0] if len(shows) == 1 else "prices"
    assert player.has_released(culprit), player.page
    player.post(player.at(culprit, "rollbacks"))
    return "bad_release", culprit


def _repair_the_mail(player):
    if player.get("failed-calls")["calls"]:
        player.call("mailer", "renew_key")
        player.post("failed-calls/retries")
        return "expired_key", "mailer"
    is_cycle = any(alert["rule"] == "deadlock" for alert in player.get("alerts", state="firing")["alerts"])
    player.post(player.at("mailer", "restarts"), {"skip_call": True})
    return "deadlock" if is_cycle else "poison_call", "mailer"


def nothing(player):
    player.let_in()
    return player.end()


def _to_all(player, action, body=None):
    for name in SANDBOXES:
        with suppress(sl.SuperlearnerError):
            player.post(player.at(name, action), body)
    player.cluster.sleep(10)
    return nothing(player)


def restart_all(player):
    return _to_all(player, "restarts")


def migrate_all(player):
    return _to_all(player, "migrations", {"node": "auto"})


def kill_a_node(player):
    """Kill the node of the first show that the page names."""
    hall = next((hall for hall in HALLS if hall in player.page), HALLS[0])
    with suppress(sl.SuperlearnerError):
        player.post(
            "chaos/kills", {"kill": {"kind": "kill_node", "node": player.nodes_of()[hall]}}, confirm=True
        )
    player.cluster.sleep(15)
    return nothing(player)


BLIND = (nothing, restart_all, migrate_all, kill_a_node)


@contextmanager
def player_on(cluster, folder):
    """Yield a player, and check that the pager leaves the cluster as it was."""
    q = lesson("pager", cluster, progress=Progress(Path(folder, "progress.json")))
    with closing(open_api(cluster)) as api, Pager(q) as pager:
        yield Player(cluster, pager, api)
    assert {node.name: node.status for node in cluster.nodes()} == dict.fromkeys(
        ("alpha", "beta", "gamma"), "up"
    )
    assert not cluster.sandboxes()
    assert cluster.chaos.concealment() is None


def play(strategy, seed, kind=VirtualCluster):
    with kind(nodes=3) as cluster, TemporaryDirectory() as folder, player_on(cluster, folder) as player:
        player.begin(seed)
        return strategy(player)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seeds", type=int)
    parser.add_argument("causes", nargs="*", default=list(CAUSES))
    parser.add_argument("--on", choices=["simulated", "local"], default="simulated")
    parser.add_argument("--blind", action="store_true")
    options = parser.parse_args()
    for cause in options.causes:
        for seed in islice(seeds_with(cause), options.seeds):
            for strategy in BLIND if options.blind else [detective]:
                try:
                    score = play(strategy, seed, sl.Cluster if options.on == "local" else VirtualCluster)
                    result = f"cost {score.cost}" + (
                        "" if options.blind or (score.cost == 1 and score.is_solved) else f" {score}"
                    )
                except (AssertionError, ValueError, sl.SuperlearnerError) as error:
                    result = f"FAILED {error!r:.700}"
                print(cause, seed, strategy.__name__, result, flush=True)  # noqa: T201


if __name__ == "__main__":
    main()
