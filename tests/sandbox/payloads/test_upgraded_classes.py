"""A restore is refused if an upgraded package would misread the checkpoint, which stays even if it is not durable."""

import sys
from types import ModuleType

import pytest

from superlearner.errors import SuperlearnerError
from superlearner.otp import child, supervisor

SHOP = """
import dataclasses, superlearner as sl
@dataclasses.dataclass
class Account:
    bal: int = 0
    # account
class Bank:
    def __init__(self, key=None):
        self.accounts = sl.DurableDict(ann=Account())
    def deposit(self, amount):
        self.accounts["ann"].bal += amount
        return self.accounts["ann"].bal
    def plan(self): sl.call_later(600, self.bill)
    def bill(self): self.deposit(-1)
    # bank
class Server(sl.GenServer):
    def init(self): return Bank()
    def handle_call(self, amount, sender, bank): return sl.Reply(bank.deposit(amount), bank)
    # server
"""
RENAMED = SHOP.replace("bal", "balance")
MOVES = "def __setstate__(self, saved): self.balance = saved.get('bal', saved.get('balance'))"
KEEPS = "def __setstate__(self, saved): vars(self).update(saved)"
each_folder = pytest.mark.parametrize("folder", ["src", "site-packages"])


@pytest.fixture
def folder():
    return "src"


@pytest.fixture
def install(monkeypatch, tmp_path, folder):
    def install(source):
        package = ModuleType("shop")
        package.__file__ = str(tmp_path / folder / "shop.py")
        monkeypatch.setitem(sys.modules, "shop", package)
        exec(compile(source, package.__file__, "exec"), vars(package))
        return package

    return install


def fails_to_restore(cluster, why):
    """Restore it by a crash: a simulated sandbox shares our modules, so its last checkpoint would see the upgrade."""
    sandbox = cluster.sandbox("bank")
    if sandbox.info().status == "running":
        cluster.chaos.kill_sandbox("bank")
        cluster.sleep(30)
        assert sandbox.info().status == "failed"
    with pytest.raises(SuperlearnerError, match=f"its classes have changed: .*{why}"):
        sandbox.restart()


@pytest.mark.slow_after(1)
@each_folder
@pytest.mark.parametrize("durable", [False, True])
def test_a_renamed_field_is_refused_until_a_new_hook_moves_it(cluster, install, durable):
    bank = cluster.actor(install(SHOP.replace("# account", KEEPS)).Bank, name="bank", durable=durable)
    bank.deposit(100).result()
    cluster.sandbox("bank").restart()  # from now on, the account is not pickled again
    cluster.sandbox("bank").checkpoint()
    install(RENAMED.replace("# account", KEEPS))
    fails_to_restore(cluster, "lost bal and gained balance.*__setstate__")
    install(RENAMED.replace("# account", MOVES))
    cluster.sandbox("bank").restart()
    assert bank.deposit(1).result() == 101


@pytest.mark.slow
@each_folder
@pytest.mark.parametrize("place", ["account", "bank"])
def test_a_removed_setstate_is_refused_until_there_is_one_again(cluster, install, place):
    bank = cluster.actor(install(SHOP.replace(f"# {place}", KEEPS)).Bank, name="bank", durable=False)
    bank.deposit(100).result()
    cluster.sandbox("bank").checkpoint()
    install(SHOP)
    fails_to_restore(cluster, f"{place.title()} no longer has a __setstate__")
    install(SHOP.replace(f"# {place}", KEEPS.replace("saved", "state")))
    cluster.sandbox("bank").restart()
    assert bank.deposit(1).result() == 101


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "why", "fix"),
    [
        (
            SHOP.replace("Account", "Wallet"),
            "AttributeError.*`Account = NewName` in the module shop",
            "Account = Wallet",
        ),
        (
            SHOP.replace("# account", "def __setstate__(self, saved): 1 / 0"),
            "ZeroDivision",
            "del Account.__setstate__",
        ),
        (
            SHOP.replace("# account", "notes: list = dataclasses.field(default_factory=list)"),
            "attribute notes, which a stored one lacks",
            "Account.notes = ()",
        ),
        (
            SHOP.replace("# account", "def __setstate__(self, saved): self.bal = saved['bal'] * 100"),
            "changes bal again",
            "del Account.__setstate__",
        ),
    ],
    ids=["renamed class", "failing hook", "new attribute", "repeating hook"],
)
def test_a_checkpoint_that_does_not_load_under_new_classes_is_kept(cluster, install, source, why, fix):
    bank = cluster.actor(install(SHOP).Bank, name="bank", durable=False)
    bank.deposit(100).result()
    cluster.sandbox("bank").checkpoint()
    install(source)
    fails_to_restore(cluster, why)
    install(source + fix)
    cluster.sandbox("bank").restart()
    assert bank.deposit(1).result() == 101


def test_the_rollback_of_a_moved_class_names_its_alias(cluster, install, monkeypatch):
    def install_module(source):
        monkeypatch.setitem(sys.modules, "shop.models", module := ModuleType("shop.models"))
        exec(source, vars(module))

    install_module(SHOP)
    bank = cluster.actor(install(SHOP + "from shop.models import Account").Bank, name="bank")
    bank.deposit(100).result()
    del sys.modules["shop.models"]
    install(SHOP)
    fails_to_restore(cluster, "`from shop import Account` in the module shop.models. The checkpoint is kept")
    with pytest.raises(SuperlearnerError) as failed:
        bank.deposit(1).result()
    assert not any(lossy in str(failed.value) for lossy in ("reset", "restore("))
    install_module("from shop import Account")
    cluster.sandbox("bank").restart()
    assert bank.deposit(1).result() == 101


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("durable", [True, False])
def test_the_rollback_of_an_actors_own_class_names_its_alias(cluster, install, monkeypatch, durable):
    def install_module(source):
        monkeypatch.setitem(sys.modules, "shop.models", module := ModuleType("shop.models"))
        exec(source, vars(module))
        return module

    install("")
    bank = cluster.actor(install_module(SHOP).Bank, name="bank", durable=durable)
    bank.deposit(100).result()
    cluster.sandbox("bank").checkpoint()
    del sys.modules["shop.models"]
    install(SHOP)
    fails_to_restore(cluster, "`from shop import Bank` in the module shop.models. The checkpoint is kept")
    install_module("from shop import Account, Bank")
    cluster.sandbox("bank").restart()
    assert bank.deposit(1).result() == 101


@pytest.mark.slow
@each_folder
def test_a_removed_method_of_a_timer_is_refused_until_it_has_an_alias(cluster, install):
    bank = cluster.actor(install(SHOP).Bank, name="bank", durable=True)
    bank.plan().result()
    renamed = SHOP.replace("bill", "charge")
    install(renamed)
    fails_to_restore(cluster, r"no method bill\(\), which 1 pending timer")
    install(renamed.replace("# bank", "bill = charge"))
    cluster.sandbox("bank").restart()
    cluster.sleep(601)
    assert bank.deposit(0).result() == -1


@pytest.mark.slow
@pytest.mark.parametrize("is_added", [False, True], ids=["listed", "dynamic"])
def test_a_server_needs_a_new_version_whose_code_change_works(cluster, install, is_added):
    server = install(SHOP).Server
    sandbox = cluster.create_sandbox("bank", supervisor([], kind="dynamic") if is_added else server)
    if is_added:
        sandbox.start_child("root", child(server, name="Server"))
    sandbox.call("Server", 100)
    sandbox.checkpoint()
    converts = "version = 2\n    def code_change(self, old, bank):\n        {}\n        return bank"
    install(RENAMED)
    fails_to_restore(cluster, "lost bal and gained balance")
    install(RENAMED.replace("# server", converts.format("1 / 0")))
    fails_to_restore(cluster, "code_change failed")
    install(
        RENAMED.replace(
            "# server", converts.format("bank.accounts['ann'].balance = bank.accounts['ann'].bal")
        )
    )
    sandbox.restart()
    assert sandbox.call("Server", 1) == 101


PLAIN = SHOP.replace("@dataclasses.dataclass\n", "").replace(
    "bal: int = 0", "def __init__(self): self.bal = 0"
)
WITH_DEFAULT = PLAIN.replace("bal", "balance").replace("# account", "balance = 0\n    # account")


@pytest.mark.slow_after(1)
@each_folder
def test_a_default_does_not_hide_a_renamed_attribute(cluster, install):
    bank = cluster.actor(install(PLAIN).Bank, name="bank")
    bank.deposit(100).result()
    install(WITH_DEFAULT)
    fails_to_restore(cluster, "lost bal and gained balance.*__setstate__")
    install(WITH_DEFAULT.replace("# account", MOVES))
    cluster.sandbox("bank").restart()
    assert bank.deposit(1).result() == 101


@pytest.mark.slow
def test_a_new_default_is_no_rename_of_an_attribute_that_another_class_sets(cluster, install):
    source = PLAIN.replace(
        "    def plan(self):", "    def plan(self): self.accounts['ann'].note = 1\n    def f(self):"
    )
    bank = cluster.actor(install(source).Bank, name="bank")
    bank.deposit(100).result()
    bank.plan().result()
    install(source.replace("# account", "limit = 0"))
    cluster.chaos.kill_sandbox("bank")
    assert bank.deposit(1).result() == 101


@pytest.mark.slow
def test_a_key_with_a_new_constructor_is_refused_until_a_hook_normalises_it(cluster, install):
    source = SHOP.replace("DurableDict(ann=Account())", "DurableDict({Id('ann'): Account()})")
    source = (
        source.replace('["ann"]', "[Id('ann')]")
        + "@dataclasses.dataclass(unsafe_hash=True)\nclass Id:\n    name: str\n"
    )
    bank = cluster.actor(install(source).Bank, name="bank")
    bank.deposit(100).result()
    source += "    def __post_init__(self): self.name = self.name.upper()\n"
    install(source)
    fails_to_restore(cluster, "constructor of Id has changed")
    install(source + "    def __setstate__(self, saved): self.name = saved['name'].upper()\n")
    cluster.sandbox("bank").restart()
    assert bank.deposit(1).result() == 101
