"""A reload of an application that the sandbox has run before."""

import pytest

import superlearner as sl
from superlearner.errors import ReloadFailed
from superlearner.otp import child

SERVERS = """
import dataclasses
from superlearner.otp import GenServer, Reply

@dataclasses.dataclass
class Line:
    count: int

class Cart(GenServer):
    def init(self):
        return []

    def handle_call(self, line, sender, lines):
        return Reply(None, [*lines, line])

class Hotfix(Cart):
    pass

class TypedCart(Cart):
    accepts = Line

class Converting(Cart):
    def code_change(self, old_version, lines):
        return tuple(lines)
"""
LINE_WITH_DISCOUNT = """
@dataclasses.dataclass
class Line:
    count: int
    discount: float = dataclasses.field(default_factory=float)
"""


@pytest.fixture
def notebook(cell):
    return cell(SERVERS)


def app(server):
    return child(server, id="cart", name="cart")


def test_stored_objects_get_their_new_classes(cluster, notebook, cell):
    sandbox = cluster.create_sandbox("shop", app(notebook.Cart))
    sandbox.call("cart", notebook.Line(1))
    sandbox.reload(app(notebook.Hotfix))

    cell(LINE_WITH_DISCOUNT)
    sandbox.reload(app(notebook.Cart))

    assert [version.current for version in sandbox.versions()] == [True, False]
    assert sandbox.get_state("cart") == [notebook.Line(1, 0.0)]


@pytest.mark.slow
def test_version_is_recognised_after_sending_its_objects(cluster, notebook):
    sandbox = cluster.create_sandbox("shop", app(notebook.TypedCart))
    sandbox.call("cart", notebook.Line(1))
    sandbox.reload(app(notebook.Converting))
    with pytest.raises(ReloadFailed, match=r"Converting\.code_change has converted its state"):
        sandbox.reload(app(notebook.TypedCart))


def test_rollback_from_the_oldest_version_lists_the_others(cluster, notebook):
    sandbox = cluster.create_sandbox("shop", app(notebook.Cart))
    sandbox.reload(app(notebook.Hotfix))
    sandbox.roll_back()
    with pytest.raises(sl.InvalidSpec, match=r"It runs version 1\. .* available: 1, 2\.$"):
        sandbox.roll_back()


@pytest.mark.slow
@pytest.mark.parametrize("withdrawn_by", ["reload", "roll_back"])
def test_rollback_skips_a_withdrawn_version(cluster, notebook, withdrawn_by):
    sandbox = cluster.create_sandbox("shop", app(notebook.Cart))
    sandbox.reload(app(notebook.Hotfix))
    if withdrawn_by == "reload":
        sandbox.reload(app(notebook.Cart))
    else:
        sandbox.roll_back()
    sandbox.reload(app(notebook.TypedCart))
    sandbox.roll_back()
    assert sandbox.process("cart").behaviour == "Cart"
