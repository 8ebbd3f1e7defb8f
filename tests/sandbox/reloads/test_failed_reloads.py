"""A reload that fails undoes what it has changed in place, and the next one starts from the old state."""

import pytest

import superlearner as sl
from superlearner.errors import ReloadFailed
from superlearner.otp import Runtime

IMPORTS = """
import collections, dataclasses
from superlearner import DurableDict
from superlearner.otp import *
class Refusing(GenServer):
    def init(self): return Stop("no")
"""
#: A generator holds the container, so no copy can replace it.
HELD = IMPORTS + """
class Slotted:
    __slots__ = ("paid",)
class Key:
    def __hash__(self): return {version}
def holding(it):
    while True:
        yield it
class Server(GenServer):
    def init(self):
        it = {create}
        return it, holding(it)
    def code_change(self, old_version, state):
        it, _ = state
        {change}
        return state
"""  # fmt: skip
#: How to create an object, how `code_change` changes it, and how to describe it.
CHANGES = {
    "list item": ("[1]", "it[0] += 1", repr),
    "list length": ("[1]", "it.append(2)", repr),
    "deque": ("collections.deque([1])", "it.append(2)", repr),
    "set": ("{1}", "it.add(2)", repr),
    "dict": ("dict(a=1)", "it['b'] = it.pop('a')", repr),
    "DurableDict": ("DurableDict(a=1)", "it['b'] = it.pop('a')", repr),
    "attribute": ("Key()", "it.paid = True", lambda it: hasattr(it, "paid")),
    "slot": ("Slotted()", "it.paid = True", lambda it: hasattr(it, "paid")),
}


def fail_reload(target, notebook, *servers):
    """Have a reload fail at its last step, the start of a new child."""
    with pytest.raises(ReloadFailed, match=r"\bno\b"):
        target.reload(sl.supervisor([sl.child(cls) for cls in (*servers, notebook.Refusing)]))


@pytest.mark.parametrize(("create", "change", "describe"), CHANGES.values(), ids=CHANGES)
def test_changes_to_an_object_that_cannot_be_copied_are_undone(cell, create, change, describe):
    notebook = cell(HELD.format(version=1, create=create, change="pass"))
    with Runtime(notebook.Server) as rt:
        it, _ = rt.get_state("Server")
        before = describe(it)
        cell(HELD.format(version=2, create=create, change=change))
        fail_reload(rt, notebook, notebook.Server)
        assert describe(it) == before
        rt.reload(notebook.Server)
        assert describe(it) != before


@pytest.mark.parametrize("create", ["{Key()}", "{Key(): 1}"])
def test_container_that_cannot_be_copied_finds_its_keys_with_either_hash(cell, create):
    notebook = cell(HELD.format(version=1, create=create, change="pass"))
    with Runtime(notebook.Server) as rt:
        it, _ = rt.get_state("Server")
        cell(HELD.format(version=2, create=create, change="pass"))
        fail_reload(rt, notebook, notebook.Server)
        assert [(hash(key), key in it) for key in it] == [(1, True)]
        rt.reload(notebook.Server)
        assert [(hash(key), key in it) for key in it] == [(2, True)]


LINES = IMPORTS + """
@dataclasses.dataclass
class Line:
    count: int
    {body}
class Server(GenServer):
    version = {version}
    def init(self): return [Line(3)] if self.version == 1 else []
    def handle_call(self, request, sender, lines):
        return Reply([vars(line) for line in lines if type(line) is Line], lines)
"""  # fmt: skip


def test_object_with_a_finalizer_keeps_its_identity_and_its_data(cell):
    finalizer = "def __del__(self): pass"
    notebook = cell(LINES.format(version=1, body=finalizer))
    with Runtime(notebook.Server) as rt:
        (line,) = rt.get_state("Server")
        expected = notebook.Line(3)
        with pytest.raises(ReloadFailed, match=r"Line\.price"):
            rt.reload(cell(LINES.format(version=1, body="price: int")).Server)
        assert line == expected
        rt.reload(cell(LINES.format(version=1, body="price: int = 2")).Server)
        assert line == notebook.Line(3, 2)


SETS_PRICE = """
    def code_change(self, old_version, lines):
        for line in lines:
            line.price = 2 * getattr(line, "price", 1)
        return lines
"""


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("field", "price"), [("price: int", 2), ("price: int = 5", 10)])
def test_code_change_gets_the_new_classes_if_they_fit_and_otherwise_the_old(cluster, cell, field, price):
    sandbox = cluster.create_sandbox("shop", cell(LINES.format(version=1, body="")).Server)
    before = sandbox.checkpoint()
    notebook = cell(LINES.format(version=2, body=field) + SETS_PRICE)
    fail_reload(sandbox, notebook, notebook.Server)
    assert sandbox.call("Server", "look") == [{"count": 3}]

    sandbox.reload(notebook.Server)
    assert sandbox.call("Server", "look") == [{"count": 3, "price": price}]
    sandbox.restore(before["epoch"], before["seq"])
    assert sandbox.call("Server", "look") == [{"count": 3, "price": price}]


RATES = IMPORTS + """
RATE = 1
def rates():
    while True:
        yield RATE
class Server(GenServer):
    def init(self): return rates()
    def handle_call(self, request, sender, state):
        return Reply((RATE, next(state), hasattr(self, "sale")), state)
"""  # fmt: skip


def test_globals_and_class_attributes_are_put_back(cluster, cell):
    notebook = cell(RATES)
    sandbox = cluster.create_sandbox("shop", notebook.Server, checkpoint=sl.Checkpoint(every=None))
    cell("RATE = 2; Server.sale = True")
    fail_reload(sandbox, notebook, notebook.Server)
    assert sandbox.call("Server", "look") == (1, 1, False)
    sandbox.reload(notebook.Server)
    assert sandbox.call("Server", "look") == (2, 2, True)


def test_unchanged_supervisor_class_names_the_new_server(cluster, cell):
    shop = "class Shop(Supervisor):\n    def init(self): return supervisor([child(Server, name='Server')])"
    notebook = cell(LINES.format(version=1, body="") + shop)
    app = sl.supervisor([sl.child(notebook.Shop)])
    sandbox = cluster.create_sandbox("shop", app)
    cell(LINES.format(version=2, body="price: int") + SETS_PRICE)
    fail_reload(sandbox, notebook, notebook.Shop)
    assert sandbox.call("Server", "look") == [{"count": 3}]
    sandbox.reload(app)
    assert sandbox.call("Server", "look") == [{"count": 3, "price": 2}]


def test_attribute_stays_shared_with_a_state_that_code_change_had_to_repair(cell):
    server = """
    def init(self):
        self.first = Line(3)
        return [self.first]
    def handle_call(self, request, sender, lines): return Reply(self.first is lines[0], lines)
"""
    with Runtime(cell(LINES.format(version=1, body="") + server).Server) as rt:
        rt.reload(cell(LINES.format(version=2, body="price: int") + server + SETS_PRICE).Server)
        assert rt.call("Server", "is shared")
