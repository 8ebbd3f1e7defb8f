"""Declaring a sandbox whose name is taken: `if_exists`, and the comparison with what exists."""

import sys
import types
from functools import partial

import pytest

import superlearner as sl
from superlearner.errors import NoPlacement
from superlearner.testing import VirtualCluster

SOURCE = """
import dataclasses, enum
import superlearner as sl

RATE = 1

def fee():
    return 0

@dataclasses.dataclass(frozen=True, slots=True)
class Row:
    tags: object = dataclasses.field(default_factory=list)

class Bank:
    unused = 0

    def __init__(self, total=0, notes=None):
        self.total = 0 + total
        if notes is not None:
            notes.append("opened")

    def add(self, amount):
        self.total += RATE * amount + fee() + getattr(self, "bonus", 0) + isinstance(Row().tags, set)
        return self.total

def open_bank():
    return Bank()

class Server(sl.GenServer):
    def init(self, total=0):
        return total

    def handle_call(self, amount, sender, total):
        return sl.Reply(total + RATE * amount, total + RATE * amount)
"""
#: After each of these edits, `add(1)` adds 2.
EDITS = {
    "Bank": ("+= RATE", "+= 2 * RATE"),
    "RATE": ("RATE = 1", "RATE = 2"),
    "fee": ("return 0", "return 1"),
    "Bank.bonus": ("unused = 0", "unused = 0\n    bonus = 1"),
    "Row": ("factory=list", "factory=set"),
}


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=3) as cluster:
        yield cluster


@pytest.fixture
def cell(monkeypatch):
    """Run `SOURCE`, with an edit, as a notebook runs a cell."""
    main = types.ModuleType("__main__")
    monkeypatch.setitem(sys.modules, "__main__", main)

    def run(old="", new="", source=SOURCE):
        exec(source.replace(old, new), vars(main))
        return main

    return run


def reloads(cluster):
    return len(cluster.sandbox("bank").versions()) - 1


def test_replace_starts_afresh_every_time(cluster, cell):
    for durable in (True, True, False):
        bank = cluster.actor(cell().Bank, name="bank", durable=durable, if_exists="replace")
        assert bank.add(5).result() == 5
        box = cluster.create_sandbox("box", cell().Server, durable=durable, if_exists="replace")
        assert box.call("Server", 5) == 5


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "mistake",
    [
        {"restart": "always"},
        {"totl": 1},
        {"total": (n for n in ())},
        {"node": "alhpa"},
        {"workers": ["alhpa"]},
        {"node_selector": {"zone": "none"}},
        {"group": "none"},
        {"resources": {"GPU": 1}},
        {"resources": sl.Resources(memory="5000 GiB")},
        {"get_if_exists": True},
        {"if_exists": "replaec"},
    ],
    ids=lambda mistake: next(iter(mistake)),
)
def test_replace_keeps_the_state_if_the_spec_is_invalid(cluster, cell, mistake):
    bank = cluster.actor(cell().Bank, 5, name="bank")
    with pytest.raises(sl.SuperlearnerError):
        cluster.actor(cell().Bank, name="bank", **{"if_exists": "replace", **mistake})
    assert bank.total == 5


@pytest.mark.parametrize("option", ["labels", "anti_affinity"])
def test_replace_checks_anti_affinity_first_but_not_against_its_predecessor(cluster, cell, option):
    job = {"job": "pay"}
    declare = partial(cluster.actor, cell().Bank, 5, if_exists="replace")
    for name, node in [("other", "alpha"), ("bank", "beta"), ("bank", "beta")]:
        bank = declare(name=name, node=node, labels=job, anti_affinity=job)
    with pytest.raises(NoPlacement, match="other"):
        declare(name="bank", node="alpha", **{option: job})
    assert bank.total == 5


def test_a_failed_start_says_that_the_old_state_is_gone(cluster, cell):
    cluster.actor(cell().Bank, name="bank")
    with pytest.raises(TypeError, match="old state is gone"):
        cluster.actor(cell().Bank, "five", name="bank", if_exists="replace")
    cluster.create_sandbox("box", cell().Server)
    with pytest.raises(sl.StartFailed, match="old state is gone"):
        cluster.create_sandbox("box", cell("return total", "1 / 0").Server, if_exists="replace")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("name", EDITS)
def test_reload_keeps_the_state_and_reloads_only_after_an_edit(cluster, cell, name, caplog):
    def run(*edit):
        bank = cluster.actor(cell(*edit).Bank, name="bank", durable=True, if_exists="reload")
        return bank.add(1).result(), reloads(cluster)

    assert [run(), run()] == [(1, 0), (2, 0)]
    assert [run(*EDITS[name]), run(*EDITS[name])] == [(4, 1), (6, 1)]
    assert [run(), run()] == [(7, 2), (8, 2)]
    assert not caplog.text


@pytest.mark.slow
@pytest.mark.parametrize("name", ["Bank", "RATE"])
def test_reload_finds_the_class_behind_a_factory_function(cluster, cell, name):
    for edit, total in [((), 1), ((), 2), (EDITS[name], 4), (EDITS[name], 6)]:
        assert cluster.actor(cell(*edit).open_bank, name="bank", if_exists="reload").add(1).result() == total
    assert reloads(cluster) == 1


def test_reload_of_an_application_follows_its_code_and_its_tree(cluster, cell):
    def run(names, *edit):
        server = cell(*edit).Server
        app = sl.supervisor([sl.child(server, id=name, name=name) for name in names])
        box = cluster.create_sandbox("bank", app, if_exists="reload")
        return [box.call(name, 1) for name in names], reloads(cluster)

    assert [run("a"), run("a"), run("ab")] == [([1], 0), ([2], 0), ([3, 1], 1)]
    assert run("ab", *EDITS["RATE"]) == ([5, 3], 2)


@pytest.mark.parametrize(("stored", "declared"), [(True, None), (None, True), (False, False)])
def test_reload_accepts_an_equivalent_fsync(cluster, cell, caplog, stored, declared):
    for total, fsync in enumerate((stored, declared), 1):
        policy = sl.Checkpoint(fsync=fsync)
        bank = cluster.actor(cell().Bank, name="bank", checkpoint=policy, if_exists="reload")
        assert bank.add(1).result() == total
    assert cluster.sandbox("bank").info().options["checkpoint"]["durability"] == "reply"
    assert "differs" not in caplog.text


def test_reload_does_not_pass_an_unsynced_actor_off_as_synced(cluster, cell):
    cluster.actor(cell().Bank, name="bank", checkpoint=sl.Checkpoint(fsync=False, keep=5))
    cluster.actor(cell().Bank, name="bank", if_exists="reload")
    policy = cluster.sandbox("bank").info().options["checkpoint"]
    assert (policy["fsync"], policy["keep"]) == (None, 5)


def test_reload_refuses_to_weaken_durability(cluster, cell):
    bank = cluster.actor(cell().Bank, name="bank")
    with pytest.raises(sl.InvalidSpec, match=r"durable.*nothing was changed"):
        cluster.actor(cell(*EDITS["Bank"]).Bank, name="bank", durable=False, if_exists="reload")
    assert bank.add(1).result() == 1


@pytest.mark.parametrize(
    "plain",
    [
        {"durable": False},
        {"checkpoint": sl.Checkpoint(every=None)},
        {"durable": False, "checkpoint": sl.Checkpoint(durability="reply")},
        {"durable": False, "group": "shop"},
    ],
    ids=str,
)
@pytest.mark.parametrize("edit", [(), EDITS["Bank"]], ids=["unedited", "edited"])
@pytest.mark.slow_after(3)
def test_reload_makes_a_plain_actor_durable(cluster, cell, edit, plain, caplog):
    cluster.create_group("shop")
    old_proxy = cluster.actor(cell().Bank, 100, name="bank", **plain)
    old_proxy.add(10).result()
    bank = cluster.actor(cell(*edit).Bank, 100, name="bank", if_exists="reload")
    total = bank.add(1).result()
    assert total == (112 if edit else 111)
    cluster.chaos.kill_node(cluster.sandbox("bank").info().node)
    assert bank.add(0).result() == old_proxy.total == total
    with pytest.raises(sl.InvalidSpec, match="no earlier version"):
        cluster.sandbox("bank").roll_back()

    epoch = cluster.sandbox("bank").info().epoch
    cluster.actor(cell(*edit).Bank, 100, name="bank", if_exists="reload")
    assert cluster.sandbox("bank").info().epoch == epoch
    assert not caplog.text


def test_an_actor_becomes_durable_once_its_state_can_be_saved(cluster, cell):
    source = SOURCE.replace("0 + total", "total; self.rows = (n for n in ())")
    bank = cluster.actor(cell(source=source).Bank, 5, name="bank", durable=False)
    with pytest.raises(sl.InvalidSpec, match=r"rows.*__getstate__.*durable=False") as refused:
        cluster.actor(cell(source=source).Bank, 5, name="bank", if_exists="reload")
    assert "replace" not in str(refused.value)
    assert bank.add(1).result() == 6

    fixed = cell("unused = 0", "def __getstate__(self): return {'total': self.total}", source).Bank
    bank = cluster.actor(fixed, 5, name="bank", if_exists="reload")
    assert bank.add(1).result() == 7
    cluster.chaos.kill_sandbox("bank")
    assert bank.add(1).result() == 8


def test_get_if_exists_says_how_a_plain_actor_becomes_durable(cluster, cell, caplog):
    cluster.actor(cell().Bank, name="bank", durable=False)
    cluster.actor(cell().Bank, name="bank", get_if_exists=True)
    assert 'is not durable. Declare it once with if_exists="reload"' in caplog.text
    assert "replace" not in caplog.text


@pytest.mark.parametrize(
    "asked", [{"durable": True}, {"checkpoint": sl.Checkpoint(durability="reply")}], ids=str
)
def test_get_if_exists_refuses_a_plain_actor_if_it_asks_for_a_durable_one(cluster, cell, asked):
    declare = partial(cluster.actor, cell().Bank, name="bank")
    declare(durable=False).add(5).result()
    with pytest.raises(sl.InvalidSpec, match=r'not durable; nothing was changed.*if_exists="reload"'):
        declare(get_if_exists=True, **asked)
    assert cluster.sandbox("bank").info().epoch == 1

    declare(if_exists="reload")
    bank = declare(get_if_exists=True, **asked)
    bank.add(1).result()
    cluster.chaos.kill_sandbox("bank")
    assert bank.add(1).result() == 7


@pytest.mark.parametrize("durable", [True, False])
def test_reload_refuses_another_kind(cluster, cell, durable):
    bank = cluster.actor(cell().Bank, name="bank", durable=durable)
    with pytest.raises(sl.InvalidSpec, match="is an actor"):
        cluster.create_sandbox("bank", cell().Server, durable=durable, if_exists="reload")
    assert bank.add(1).result() == 1


@pytest.mark.slow
def test_reload_accepts_a_renamed_class_but_not_an_unrelated_one(cluster, cell):
    declare = partial(cluster.actor, name="bank", if_exists="reload")
    declare(cell().Bank).add(5).result()
    bank = declare(cell("Bank", "Savings").Savings)
    unrelated = cell("def add", "def push", SOURCE.replace("Bank", "Stack")).Stack
    with pytest.raises(sl.InvalidSpec, match=r"no method add\(\); nothing was changed.*reload\(Stack\)"):
        declare(unrelated)
    assert bank.add(1).result() == 6
    cluster.sandbox("bank").reload(unrelated)
    assert declare(unrelated).push(1).result() == 7


def fail(cluster, id):
    while cluster.sandbox(id).info().status != "failed":
        cluster.chaos.kill_sandbox(id)
        cluster.sleep(3)


@pytest.mark.slow
def test_reload_repairs_a_failed_actor_and_keeps_its_state(cluster, cell, caplog):
    declare = partial(cluster.actor, name="bank", durable=True, max_restarts=0, if_exists="reload")
    declare(cell().Bank).add(5).result()
    fail(cluster, "bank")
    assert declare(cell(*EDITS["Bank"]).Bank).add(1).result() == 7
    assert "had failed, and was restarted" in caplog.text


@pytest.mark.slow
def test_reload_says_what_to_do_if_the_stored_code_does_not_start(cluster, cell):
    declare = partial(cluster.actor, name="bank", durable=True, max_restarts=0, if_exists="reload")
    declare(cell("unused = 0", "def __setstate__(self, state): 1 / 0").Bank).add(5).result()
    fail(cluster, "bank")
    with pytest.raises(sl.SuperlearnerError, match=r'Nothing was reloaded.*"replace"'):
        declare(cell().Bank)
    assert cluster.sandbox("bank").checkpoints()


@pytest.mark.slow
def test_reload_says_that_an_edited_constructor_did_not_run(cluster, cell, caplog):
    cluster.actor(cell().Bank, name="bank")
    assert cluster.actor(cell("0 + total", "9 + total").Bank, name="bank", if_exists="reload").total == 0
    assert "__init__ did not run" in caplog.text
    cluster.create_sandbox("box", cell().Server)
    cluster.create_sandbox("box", cell("return total", "return 9").Server, if_exists="reload")
    assert "init() of 'Server' takes effect only when" in caplog.text


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("name", EDITS)
def test_get_if_exists_names_edited_code_once(cluster, cell, name, caplog):
    cluster.actor(cell().Bank, name="bank")
    for total in (1, 2):
        assert (
            cluster.actor(cell(*EDITS[name]).Bank, name="bank", get_if_exists=True).add(1).result() == total
        )
    (warning,) = caplog.messages
    assert f"another version of {name} than" in warning
    assert 'if_exists="reload"' in warning


def test_get_if_exists_names_options_and_arguments_without_their_values(cluster, cell, caplog):
    declare = partial(cluster.actor, cell().Bank, name="bank", get_if_exists=True)
    declare(1234, [], env={"KEY": "secret"}, shutdown=2, max_restarts=9)
    declare(total=1234, notes=[], shutdown="2s")
    assert not caplog.text
    for _ in range(2):
        declare(5678, [], env={"KEY": "hidden"})
    (warning,) = caplog.messages
    assert "differs in option env, argument total of Bank. The stored values stay" in warning
    assert not any(value in warning for value in ("1234", "5678", "secret", "hidden"))
    assert cluster.sandbox("bank").info().epoch == 1


def test_literals_inside_an_argument_are_compared(cluster, cell):
    def declare(rate):
        main = cell()
        notes = [object(), float("nan"), main.Row({"rate": rate})]
        cluster.actor(main.Bank, notes=notes, name="bank", if_exists="reload")

    declare(0.1)
    declare(0.1)
    with pytest.raises(sl.errors.ReloadFailed, match="argument notes"):
        declare(0.2)


ARGUMENTS = """
import numpy, pandas, pydantic, uuid

class Settings(pydantic.BaseModel):
    mode: int

class Config:
    def __init__(self, mode):
        self.own = self
        self.mode = mode

class Cached(Config):
    def __getstate__(self):
        return {"mode": None}

class Gateway: ...
class FakeGateway: ...

class Shop:
    def __init__(self, payments): ...
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "argument",
    [
        "Config(N)",
        "[Gateway, FakeGateway][N]()",
        "Settings(mode=N)",
        "uuid.UUID(int=N)",
        "numpy.array([N, numpy.nan])",
        "numpy.float64(N)",
        "pandas.DataFrame({'mode': [N], 'other': [object()]})",
        "cluster.actor(Gateway, name=f'payments-{N}', get_if_exists=True)",
        "cluster.actors(Shop, name='payments', shards=1, if_exists='reload')[N]",
    ],
)
def test_objects_arrays_and_proxies_are_compared(cluster, cell, argument):
    def declare(number, **options):
        main = cell(source=ARGUMENTS)
        payments = eval(argument, {**vars(main), "cluster": cluster, "N": number})
        cluster.actor(main.Shop, payments, name="bank", if_exists="reload", **options)

    declare(0)
    declare(0)
    with pytest.raises(sl.errors.ReloadFailed, match="argument payments"):
        declare(1)
    declare(1, accept_edits=["payments"])
    declare(1)
    assert reloads(cluster) == 1


@pytest.mark.slow
def test_what_an_argument_leaves_out_of_its_pickle_is_no_difference(cluster, cell):
    for _ in range(2):
        main = cell(source=ARGUMENTS)
        cluster.actor(main.Shop, main.Cached(1), name="bank", if_exists="reload")
    assert reloads(cluster) == 0


TRAINER = """
import argparse, dataclasses

SEED = 1

@dataclasses.dataclass
class Config:
    rate: float = 0.1

class Net:
    def __init__(self):
        self.width = 8

    def forward(self):
        return 100

def build():
    return [Net(), SEED]

def loss():
    return 10

def other():
    return 0

class Base:
    def __init__(self):
        self.epochs = 3

class Trainer(Base):
    def __init__(self, config, loss, schedule, flags):
        super().__init__()
        self.net, self.seed = build()
        self.config = config
        self.loss = loss

    def step(self):
        return self.net.forward() + self.loss()

arguments = [Config(), loss, lambda: 0.5, argparse.Namespace(batch=32)]
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "result", "told"),
    [
        ("SEED = 1", "SEED = 2", 110, "edited SEED."),
        ("Net(), SEED", "Net(), -SEED", 110, "edited build."),
        ("width = 8", "width = 9", 110, "edited the constructor of Net."),
        ("epochs = 3", "epochs = 4", 110, "edited the constructor of Base."),
        ("= 0.1", "= 0.1\n    decay: int = 0", 110, None),
        ("return 100", "return 200", 210, None),
        ("return 10\n", "return 20\n", 120, None),
    ],
)
def test_an_edit_of_what_built_the_object_takes_effect_or_is_named(
    cluster, cell, caplog, old, new, result, told
):
    for edit, expected in [((), 110), ((), 110), ((old, new), result), ((old, new), result)]:
        main = cell(*edit, source=TRAINER)
        trainer = cluster.actor(main.Trainer, *main.arguments, name="bank", if_exists="reload")
        assert trainer.step().result() == expected
    assert reloads(cluster) <= 1
    assert len(caplog.messages) == bool(told)
    assert told is None or told in caplog.text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "name"),
    [
        ("= 0.1", "= 0.2", "config"),
        ("(), loss,", "(), other,", "loss"),
        ("0.5", "0.6", "schedule"),
        ("32", "64", "flags"),
    ],
)
def test_an_edit_of_an_argument_is_refused_once(cluster, cell, old, new, name):
    def run(*edit, **options):
        main = cell(*edit, source=TRAINER)
        trainer = cluster.actor(main.Trainer, *main.arguments, name="bank", if_exists="reload", **options)
        return trainer.step().result(), reloads(cluster)

    assert run() == (110, 0)
    with pytest.raises(sl.errors.ReloadFailed, match=f"argument {name} of Trainer"):
        run(old, new)
    assert run(old, new, accept_edits=[name]) == run(old, new) == (110, 1)


@pytest.mark.slow
@pytest.mark.parametrize(
    "fee",
    [
        "functools.cache(flat)",
        "functools.partial(flat)",
        "lambda get=flat: get()",
        "lambda: FEES['flat']()\nFEES = {'flat': flat}",
    ],
)
def test_reload_finds_a_constant_that_is_reached_only_through_an_object(cluster, cell, fee):
    for flat, total in [(0, 1), (0, 2), (10, 13), (10, 24), (0, 25)]:
        main = cell(source=f"{SOURCE}\nimport functools\nFLAT = {flat}\ndef flat(): return FLAT\nfee = {fee}")
        assert cluster.actor(main.Bank, name="bank", if_exists="reload").add(1).result() == total
    assert reloads(cluster) == 2


def test_a_class_with_kwargs_needs_partial_for_if_exists(cluster):
    class Greedy:
        def __init__(self, **settings):
            self.settings = settings

    options = {"if_exists": "replace", "workers": ["gamma"]}
    cluster.actor(Greedy, name="greedy")
    with pytest.raises(sl.SandboxExists, match=r'"reload".*"replace".*partial\(Greedy'):
        cluster.actor(Greedy, name="greedy")
    with pytest.raises(sl.InvalidSpec, match=r"accept 'if_exists', 'workers'.*partial\(Greedy"):
        cluster.actor(Greedy, name="greedy", **options)
    assert cluster.actor(partial(Greedy), name="greedy", **options).settings == {}
