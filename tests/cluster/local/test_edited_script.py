"""A script with a state directory is edited and run again: each edit takes effect, or its author is told."""

import subprocess
import sys

import pytest

SCRIPT = """
import enum
from dataclasses import dataclass
import superlearner as sl
import rules

WEIGHT = 1

class Kind(enum.Enum):
    BUG = 1

@dataclass
class Ticket:
    title: str

class Tally:
    def __init__(self, limit):
        self.limit = limit
        self.counts = {}
        self.tickets = []

    def add(self, kind, ticket):
        self.tickets.append(ticket)
        self.counts[kind] = self.counts.get(kind, 0) + WEIGHT + rules.bonus()
        return [*self.counts.values(), self.limit, self.tickets[0]]

with sl.Cluster(nodes=1, state_dir="state") as cluster:
    tally = cluster.actor(Tally, 100, name="tally", durable=True, if_exists="reload")
    print(*tally.add(Kind.BUG, Ticket("a")).result())
    print("reloads:", len(cluster.sandbox(tally).versions()) - 1)
"""
#: What is replaced and by what, the start of the output, the number of reloads, and what standard error says.
EDITS = [
    ("", "", "1 100", 0, ""),
    ("BUG = 1", "BUG = 1\n    IDEA = 2", "2 100", 1, ""),
    ("Tally, 100", "Tally, 500", "", None, "another argument limit of Tally"),
    ("500, name", "500, accept_edits='limit', name", "3 100", 1, ""),
    ("accept_edits='limit', ", "", "4 100", 0, ""),
    ("WEIGHT = 1", "WEIGHT = 10", "14 100", 1, ""),
    ("return 0", "return 100", "124 100", 1, ""),
    ("title: str", "title: str\n    done: bool = False", "234 100 Ticket(title='a', done=False)", 1, ""),
    ("+ rules.bonus()", "", "244 100", 1, ""),
    ("Tally", "Board", "254 100", 1, ""),
    ("import enum", "# A comment.\nimport enum", "264 100", 0, ""),
    ("self.limit = limit", "self.limit = 2 * limit", "274 100", 1, "__init__ did not run"),
    ("durable=True", "durable=False", "", None, "now declared as not durable"),
    ("durable=False", "durable=True, env={'MODE': 'fast'}", "284 100", 0, ""),
    ("BUG", "DEFECT", "", None, "ReloadFailed"),
    ("durable=True", "durable=False", "", None, "now declared as not durable"),
    ('"reload"', '"replace"', "10 1000", 0, ""),
    (
        "durable=False, env={'MODE': 'fast'}, if_exists=\"replace\"",
        "env={'MODE': 'fast'}, get_if_exists=True",
        "20 1000",
        0,
        "already exists, and is not durable",
    ),
    ("WEIGHT = 10", "WEIGHT = 7", "30 1000", 0, "another version of WEIGHT"),
]


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize("runs", [3, pytest.param(len(EDITS), marks=pytest.mark.full)])
def test_each_edit_takes_effect_or_is_reported(tmp_path, runs):
    files = {"script.py": SCRIPT, "rules.py": "def bonus():\n    return 0\n"}
    for old, new, output, reloads, told in EDITS[:runs]:
        for name, text in files.items():
            files[name] = text.replace(old, new)
            (tmp_path / name).write_text(files[name], "utf-8")
        done = subprocess.run(
            [sys.executable, "script.py"], cwd=tmp_path, capture_output=True, text=True, check=False
        )
        assert told in done.stderr if told else not done.stderr, (new, done.stderr)
        assert done.stdout.startswith(output), new
        assert done.returncode if reloads is None else f"reloads: {reloads}" in done.stdout, new


VALIDATING_SCRIPT = """
import sys
import pydantic
import superlearner as sl

class Order(pydantic.BaseModel):
    item: str
    parts: list["Order"] = []

class Menu(set):
    pass

ORDERS = pydantic.TypeAdapter(pydantic.conlist(Order, max_length=int(sys.argv[1])))
parse = pydantic.TypeAdapter(Order).validate_python
MENU = Menu(["tea", "coffee", "cake", "soup", "bread", "jam"])

def is_sold(order: Order):
    return order.item in MENU

class Shop:
    def count(self, rows):
        return sum(is_sold(parse(order)) for order in ORDERS.validate_python(rows)), len(MENU)

with sl.Cluster(nodes=1, state_dir="state") as cluster:
    shop = cluster.actor(Shop, name="shop", durable=True, get_if_exists=True)
    assert shop.count([{"item": "tea"}]).result() == (1, 6)
"""


@pytest.mark.full
def test_memory_addresses_and_the_order_of_sets_are_not_edits(tmp_path):
    (tmp_path / "script.py").write_text(VALIDATING_SCRIPT, "utf-8")

    def warnings(limit):
        command = [sys.executable, "script.py", str(limit)]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False).stderr

    assert warnings(5) == ""
    assert warnings(5) == ""
    assert "another version of ORDERS than" in warnings(6)
