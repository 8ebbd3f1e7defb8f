"""A reload or rollback that would misread or drop data is refused, until a hook or its caller says that it is meant."""

import pytest

from superlearner.errors import InvalidSpec, ReloadFailed
from superlearner.otp import child

IMPORTS = "import attrs, pydantic, typing, superlearner as sl\nfrom dataclasses import dataclass"


@pytest.fixture
def script(cell):
    """A ``__main__`` whose `run` defines classes that are pickled by value."""
    module = cell(IMPORTS)
    module.run = cell
    return module


ACCOUNTS = {
    "dataclass": "@dataclass\nclass Account:\n    {}: int = 0\n",
    "attrs": "@attrs.define(slots=False)\nclass Account:\n    {}: int = 0\n",
    "pydantic": "class Account(pydantic.BaseModel):\n    {}: int = 0\n",
    "named tuple": "class Account(typing.NamedTuple):\n    {}: int = 0\n",
}
BEFORE = ACCOUNTS["dataclass"].format("bal")
RENAMED = ACCOUNTS["dataclass"].format("balance")
BANK = "class Bank:\n    def __init__(self): self.account = Account(bal=5)\n"
MOVES = "    def __setstate__(self, saved): self.balance = saved.get('bal', saved.get('balance'))\n"
KEEPS = "    def __setstate__(self, saved): vars(self).update(saved)\n"
REPLACES = (
    "    def __setstate__(self, saved):\n"
    "        self.account = Account(getattr(saved['account'], 'bal', saved['account'].balance))\n"
)
READS = "    def read(self, field): return getattr(self.account, field)\n"
RENAME = "Account has lost bal and gained balance"


def open_bank(cluster, script, source):
    """Return an actor, and a function that reloads it with other source code."""

    def reload(edited, **options):
        script.run(edited)
        cluster.sandbox("bank").reload(script.Bank, **options)

    script.run(source)
    return cluster.actor(script.Bank, name="bank"), reload


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("account", ACCOUNTS.values(), ids=ACCOUNTS)
def test_a_renamed_field_is_refused_until_it_is_accepted(cluster, script, account):
    bank, reload = open_bank(cluster, script, account.format("bal") + BANK + READS)
    with pytest.raises(ReloadFailed, match=rf"{RENAME}.*accept_edits=\['Account'\]"):
        reload(account.format("balance"))
    with pytest.raises(ReloadFailed, match=RENAME):
        reload("", accept_edits=["Bank"])
    assert bank.read("bal").result() == 5
    assert len(cluster.sandbox("bank").versions()) == 1
    reload("", accept_edits=[script.Account])
    assert bank.read("balance").result() == (5 if "NamedTuple" in account else 0)


@pytest.mark.slow
@pytest.mark.parametrize("before", [BEFORE + BANK, BEFORE + KEEPS + BANK, BEFORE + BANK + KEEPS])
def test_only_a_new_hook_says_that_a_rename_is_meant(cluster, script, before):
    bank, reload = open_bank(cluster, script, before)
    with pytest.raises(ReloadFailed, match=rf"{RENAME}.*new or edited Account\.__setstate__"):
        reload(before.replace("bal:", "balance:"))
    reload(RENAMED + MOVES)
    assert bank.account.balance == 5


@pytest.mark.slow
def test_a_named_tuple_replaces_a_field_in_two_steps(cluster, script):
    account = ACCOUNTS["named tuple"].format("bal")
    bank, reload = open_bank(cluster, script, account + BANK)
    with pytest.raises(ReloadFailed, match="add the new field first"):
        reload(account.replace("bal", "limit"))
    reload(account + "    limit: int = 0")
    with pytest.raises(ReloadFailed, match="lost bal, whose stored values would be dropped"):
        reload(account.replace("bal", "limit"))
    reload("", accept_edits="Account")
    assert bank.account == (0,)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("before", "after"),
    [
        (BEFORE + BANK, RENAMED + MOVES),
        (BEFORE + BANK, RENAMED + BANK + REPLACES),
        (BEFORE + BANK + KEEPS, RENAMED + BANK + REPLACES),
        (BEFORE + "    def __reduce__(self): return type(self), (self.bal,)\n" + BANK, RENAMED),
        (BEFORE + BANK, BEFORE + "    balance: int = 5\n"),
    ],
    ids=["own hook", "new hook of the holder", "edited hook of the holder", "reduce", "only added"],
)
def test_a_converted_field_is_not_refused(cluster, script, before, after):
    bank, reload = open_bank(cluster, script, before)
    reload(after)
    assert bank.account.balance == 5


def test_a_class_without_stored_objects_is_not_refused(cluster, script):
    bank, reload = open_bank(cluster, script, BEFORE + KEEPS + BANK.replace("(bal=5)", ""))
    reload(RENAMED)
    assert bank.account is script.Account


@pytest.mark.slow
def test_a_server_refuses_a_rename_unless_its_code_change_runs(cluster, script):
    server = "class Till(sl.GenServer):\n    def init(self): return Account(5)\n"
    script.run(BEFORE + server)
    sandbox = cluster.create_sandbox("till", script.Till)
    script.run(RENAMED)
    with pytest.raises(ReloadFailed, match=RENAME):
        sandbox.reload(script.Till)
    script.run(server + "    version = 2\n    def code_change(self, old, state): return Account(state.bal)")
    sandbox.reload(script.Till)
    assert sandbox.get_state("Till").balance == 5


@pytest.mark.slow
@pytest.mark.parametrize(("name", "source"), [("Bank", BANK), ("Account", BEFORE)], ids=["actor", "stored"])
def test_removing_a_setstate_is_refused_until_it_is_accepted(cluster, script, name, source):
    _, reload = open_bank(cluster, script, BEFORE + BANK)
    sandbox = cluster.sandbox("bank")
    refusal = rf"{name} no longer has a __setstate__.*accept_edits=\['{name}'\]"
    reload(source + KEEPS)
    with pytest.raises(ReloadFailed, match=refusal):
        sandbox.roll_back()
    assert [version.number for version in sandbox.versions() if version.current] == [2]
    sandbox.roll_back(accept_edits=[name])
    reload(source + KEEPS)
    with pytest.raises(ReloadFailed, match=refusal):
        reload(source)
    reload(source, accept_edits=[name])


WALLET = """
class Bank:
    def __init__(self): self.euros = 5
    def balance(self): return self.euros
"""
IN_CENTS = """
class Bank:
    def __setstate__(self, saved): self.cents = saved.get("cents") or saved["euros"] * 100
    def balance(self): return self.cents // 100
"""


def test_a_conversion_is_undone_by_a_hook_and_not_by_a_rollback(cluster, script):
    bank, reload = open_bank(cluster, script, WALLET)
    reload(IN_CENTS)
    with pytest.raises(ReloadFailed, match="convert back in it"):
        cluster.sandbox("bank").roll_back()
    assert bank.balance().result() == 5
    reload(
        WALLET + "    def __setstate__(self, saved): self.euros = saved.get('euros') or saved['cents'] // 100"
    )
    assert bank.balance().result() == 5


@pytest.mark.slow
def test_a_rollback_to_an_earlier_setstate_is_refused(cluster, script):
    bank, reload = open_bank(cluster, script, WALLET + KEEPS)
    reload(IN_CENTS)
    with pytest.raises(ReloadFailed, match="Bank has an earlier __setstate__"):
        cluster.sandbox("bank").roll_back()
    assert bank.balance().result() == 5
    cluster.sandbox("bank").roll_back(accept_edits=["Bank"])
    assert bank.cents == 500


@pytest.mark.slow
def test_a_server_does_not_start_afresh_under_a_new_id(cluster, script):
    till = "class Till(sl.GenServer):\n    def init(self): return 0"
    sandbox = cluster.create_sandbox("shop", script.run(till).Till)
    sandbox.replace_state("Till", 100)
    script.run(till.replace("Till", "Checkout"))
    with pytest.raises(ReloadFailed, match=r"'Till' would stop, and 'Checkout' would start.*id='Till'"):
        sandbox.reload(script.Checkout)
    sandbox.reload(child(script.Checkout, id="Till", name="Till"))
    assert sandbox.get_state("Till") == 100
    sandbox.reload(script.Checkout, accept_edits=["Checkout"])
    assert sandbox.get_state("Checkout") == 0


@pytest.mark.slow
def test_an_actor_with_code_change_is_refused_and_its_version_means_nothing(cluster, script):
    bank, reload = open_bank(cluster, script, BEFORE + BANK + "    version = 3")
    reload(BANK + "    version = 'model-b'")
    with pytest.raises(ReloadFailed, match=r"Bank\.code_change would convert nothing.*__setstate__"):
        reload(BANK + "    version = 4\n    def code_change(self, old, state): self.account = None")
    assert bank.account.bal == 5
    with pytest.warns(UserWarning, match="Bank.code_change converts nothing") as warned:
        cluster.actor(script.Bank, name="second")
    assert warned[0].filename == __file__
    reload(BANK + "    def __setstate__(self, saved): self.account = None")
    assert bank.account is None


PLAN = """
class Bank:
    def __init__(self, key=None): self.paid = 0
    def start(self): sl.call_later("30 days", self.bill, 7)
    def bill(self, amount): self.paid += amount
"""
CHARGES = PLAN.replace("bill", "charge")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("kind", ["actor", "entity"])
@pytest.mark.parametrize(
    ("edited", "refusal", "fixed"),
    [
        (
            CHARGES,
            r"no method bill\(\), which 2 pending timers.*bill = new_name",
            CHARGES + "    bill = charge",
        ),
        (
            PLAN.replace("amount)", "amount, tax)"),
            "no longer takes the arguments of 2 pending timers",
            PLAN.replace("amount)", "amount, tax=0)"),
        ),
    ],
    ids=["renamed", "other parameters"],
)
def test_the_method_of_a_pending_timer_must_stay(cluster, script, kind, edited, refusal, fixed):
    def declare(source):
        cls = script.run(source).Bank
        if kind == "actor":
            return cluster.actor(cls, name="bank", durable=True, if_exists="reload")
        return cluster.actors(cls, name="banks", shards=1, if_exists="reload")["ann"]

    bank = declare(PLAN.replace("30 days", "1 minute"))
    for _ in range(2):
        bank.start().result()
    with pytest.raises(ReloadFailed, match=refusal):
        declare(edited)
    declare(fixed)
    cluster.sleep(61)
    assert bank.paid == 14
    declare(edited)


@pytest.mark.parametrize("parameters", ["amount, tax", "amount, *, tax", "*, amount", "amount=0, *rest, tax"])
def test_a_pending_timer_must_fit_the_new_parameters(cluster, script, parameters):
    bank, reload = open_bank(cluster, script, PLAN)
    bank.start().result()
    with pytest.raises(ReloadFailed, match="no longer takes the arguments of 1 pending timer"):
        reload(PLAN.replace("self, amount)", f"self, {parameters})"))


@pytest.mark.slow
def test_timers_that_an_accepted_edit_has_stranded_prevent_no_later_reload(cluster, script):
    bank, reload = open_bank(cluster, script, PLAN)
    bank.start().result()
    reload(CHARGES, accept_edits=["Bank"])
    reload(CHARGES.replace("= 0", "= 1"))


@pytest.mark.parametrize("value", [True, None, [1]])
def test_accept_edits_takes_only_classes_and_names(cluster, script, value):
    _, reload = open_bank(cluster, script, WALLET)
    with pytest.raises(InvalidSpec, match="must list classes or their names; nothing was changed"):
        reload(WALLET, accept_edits=value)


DEPOSITS = "    def deposit(self, amount): self.{} += amount\n"
WITH_DEFAULT = "class Bank:\n    {0} = 0\n" + DEPOSITS.replace("{}", "{0}")
WITH_INIT = "class Bank:\n    def __init__(self): self.bal = 0\n" + DEPOSITS.format("bal")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("before", [WITH_DEFAULT.format("bal"), WITH_INIT], ids=["default", "constructor"])
def test_a_renamed_attribute_with_a_default_is_refused_until_a_hook_moves_it(cluster, script, before):
    bank, reload = open_bank(cluster, script, before)
    bank.deposit(5).result()
    with pytest.raises(ReloadFailed, match=r"Bank has lost bal and gained balance.*Bank\.__setstate__"):
        reload(WITH_DEFAULT.format("balance"))
    reload(WITH_DEFAULT.format("balance") + MOVES)
    assert bank.balance == 5


@pytest.mark.slow
@pytest.mark.parametrize(
    "after",
    [WITH_INIT + "    refunds = 0", "class Bank:\n    FEE = 1", "class Bank:\n    def close(self): pass"],
    ids=["still in use", "new constant", "new method"],
)
def test_other_edits_of_attributes_are_not_refused(cluster, script, after):
    bank, reload = open_bank(cluster, script, WITH_DEFAULT.format("bal"))
    bank.deposit(5).result()
    reload(after)
    assert bank.bal == 5


def test_a_new_exception_is_not_taken_for_a_renamed_class(cluster, script):
    bank, reload = open_bank(cluster, script, BEFORE + BANK)
    reload("class Closed(Exception): pass\nclass Bank:\n    def close(self): raise Closed")
    assert bank.account.bal == 5


def test_a_refusal_points_out_an_accepted_name_that_matches_nothing(cluster, script):
    bank, reload = open_bank(cluster, script, BEFORE + BANK + READS)
    with pytest.raises(ReloadFailed, match=r"\['Account'\]\. Your accept_edits has 'Acount', which matches"):
        reload(RENAMED, accept_edits=["Acount"])
    reload("", accept_edits=["Account", "Leftover"])
    assert bank.read("balance").result() == 0


def test_a_refused_argument_points_out_an_accepted_name_that_matches_nothing(cluster, script):
    script.run("class Shop:\n    def __init__(self, size, city): pass")
    cluster.actor(script.Shop, 1, "Oslo", name="shop")
    with pytest.raises(ReloadFailed, match="Your accept_edits has 'sise', which matches"):
        cluster.actor(script.Shop, 2, "Rome", name="shop", if_exists="reload", accept_edits=["sise", "city"])
