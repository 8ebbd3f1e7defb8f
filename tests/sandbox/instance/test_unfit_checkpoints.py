"""A sandbox whose stored code does not fit its checkpoint fails and keeps it, until a reload brings other code."""

import pytest

from superlearner.core.spec import Checkpoint
from superlearner.errors import GroupFailed, ReloadFailed, SandboxFailed
from superlearner.otp import GenServer, Stop, child
from tests.support.cluster.power_cut import wait_until

pytestmark = pytest.mark.slow


def till(version, code_change=None, init=lambda: 0):
    """Return an application whose class is pickled by value, like a notebook's."""

    class Till(GenServer):
        def init(self):
            return init()

    Till.version = version
    if code_change is not None:
        Till.code_change = lambda _self, _old_version, state: code_change(state)
    return child(Till, id="till", name="till")


def fixed():
    return till(2, lambda euros: int(euros) * 100)


@pytest.fixture(params=[None, "shops"])
def options(request, cluster):
    if request.param:
        cluster.create_group(request.param)
    return {"group": request.param, "checkpoint": Checkpoint(every=None)}


def at_risk(cluster, id, options):
    """Return a sandbox whose `code_change` has converted its state, but cannot convert its checkpoint."""
    shop = cluster.create_sandbox(id, till(1), **options)
    shop.replace_state("till", "5")
    shop.checkpoint()
    shop.replace_state("till", 5)
    shop.reload(till(2, lambda euros: (euros + 0) * 100))
    return shop


def crash(cluster, shop):
    cluster.chaos.kill_sandbox(shop.id)
    wait_until(lambda: shop.info().status == "failed")


@pytest.fixture
def shop(cluster, options):
    shop = at_risk(cluster, "shop", options)
    crash(cluster, shop)
    return shop


def test_it_fails_until_a_reload_converts_the_checkpoint(shop):
    with pytest.raises(SandboxFailed, match=r"code_change failed for version 1.*is kept\. Call reload\(\)"):
        shop.get_state("till")
    shop.reload(fixed())
    assert shop.get_state("till") == 500
    assert [version.current for version in shop.versions()] == [False, False, True]
    shop.restart()
    assert shop.get_state("till") == 500


def test_a_declaration_reloads_it(cluster, shop, options):
    cluster.create_sandbox("shop", fixed(), if_exists="reload", **options)
    assert shop.get_state("till") == 500


def test_a_rollback_starts_it(shop):
    shop.roll_back()
    assert shop.get_state("till") == "5"


def test_a_reset_discards_the_state(shop):
    shop.reset()
    assert shop.get_state("till") == 0


@pytest.mark.parametrize(
    "wrong", [till(2, lambda euros: int(euros) / 0), till(2, int, init=lambda: Stop("no"))]
)
def test_a_reload_that_fails_can_be_followed_by_another(shop, wrong):
    with pytest.raises(ReloadFailed, match="keeps its checkpoint"):
        shop.reload(wrong)
    shop.reload(fixed())
    assert shop.get_state("till") == 500


def test_two_members_of_a_group_are_reloaded_in_turn(cluster):
    cluster.create_group("mall", strategy="one_for_one")
    options = {"group": "mall", "checkpoint": Checkpoint(every=None)}
    first, second = (at_risk(cluster, id, options) for id in ("first", "second"))
    crash(cluster, first)
    with pytest.raises(GroupFailed, match=r"'second' could not start.*'first' has the new code"):
        first.reload(fixed())
    second.reload(fixed())
    assert first.get_state("till") == second.get_state("till") == 500


ACCOUNTS = """
import dataclasses
from superlearner.otp import GenServer
@dataclasses.dataclass
class Account:
    bal: int = 0
    # account
class Bank(GenServer):
    def init(self): return [Account()]
"""
RENAMED = ACCOUNTS.replace("bal", "balance")
MOVES = "def __setstate__(self, saved): self.balance = saved.get('bal', saved.get('balance'))"


@pytest.mark.parametrize("remedy", ["hook", "rollback"])
def test_objects_from_before_a_reload_that_do_not_fit_are_kept(cluster, cell, remedy):
    def bank(source):
        return child(cell(source).Bank, id="bank", name="bank")

    sandbox = cluster.create_sandbox("bank", bank(ACCOUNTS), checkpoint=Checkpoint(every=None))
    sandbox.replace_state("bank", [cell("").Account(100)])
    sandbox.checkpoint()
    sandbox.reload(bank(RENAMED), accept_edits=["Account"])
    crash(cluster, sandbox)
    with pytest.raises(SandboxFailed, match=r"lost bal and gained balance.*__setstate__.*is kept"):
        sandbox.get_state("bank")
    assert not any(one.set_aside for one in sandbox.checkpoints().found)
    if remedy == "hook":
        sandbox.reload(bank(RENAMED.replace("# account", MOVES)))
    else:
        sandbox.roll_back()
    assert vars(sandbox.get_state("bank")[0]) == {"balance" if remedy == "hook" else "bal": 100}


def test_a_code_change_without_a_new_version_does_not_set_the_checkpoint_aside(cluster):
    shop = cluster.create_sandbox("shop", till(1, init=lambda: 5), checkpoint=Checkpoint(every=None))
    shop.checkpoint()
    shop.reload(till(1, lambda euros: euros * 100))
    crash(cluster, shop)
    assert not any(one.set_aside for one in shop.checkpoints().found)
    shop.reload(fixed())
    assert shop.get_state("till") == 500
