"""What a state refers to after a reload: callbacks, objects that pickle cannot copy, and classes under other names."""

import sys

import pytest

import superlearner as sl
from superlearner.errors import ReloadFailed
from superlearner.otp import Runtime

# A simulated sandbox has no OS process whose exit would close its database, and Python warns of that.
pytestmark = pytest.mark.filterwarnings("ignore:unclosed database:ResourceWarning")

IMPORTS = """
import collections, dataclasses, enum, functools, queue, sqlite3, weakref
from superlearner.otp import *
"""
ACCOUNT = IMPORTS + """
def logged(function):
    @functools.wraps(function)
    def wrapper(*args): return function(*args)
    return wrapper
def anonymous(function): return lambda *args: function(*args)
def through(reference, amount): return reference()(amount)
def primed(generator):
    next(generator)
    return generator.send
def in_database(function):
    database = sqlite3.connect(":memory:", check_same_thread=False)
    database.create_function("run", 1, function)
    return lambda amount: database.execute("select run(?)", [amount])
class Account:
    def __init__(self):
        self.balance = 0
        self.handler = {handler}
    def deposit(self, amount): self.balance += {rate} * amount
    def __private(self, amount): self.balance += {rate} * amount
    @anonymous
    def decorated(self, amount): self.balance += {rate} * amount
    def deposits(self):
        while True:
            amount = yield
            self.deposit(amount)
    def handle(self, amount):
        self.handler(amount)
        return self.balance
class Server(GenServer):
    def init(self):
        self.routes = dict(handle=self.route)
        return Account()
    def route(self, account, amount): return account.handle(amount), {rate}, self
    def handle_call(self, amount, sender, account):
        balance, rate, server = self.routes["handle"](account, amount)
        assert (rate, server) == ({rate}, self)
        return Reply(balance, account)
    def code_change(self, old_version, account):
        if {rate} == 0:
            account.balance = -1
            raise ValueError("no rate")
        return account
"""  # fmt: skip
HANDLERS = {
    "method": "self.deposit",
    "private": "self.__private",
    "decorated": "self.decorated",
    "wrapped": "logged(self.deposit)",
    "closure": "lambda amount: self.deposit(amount)",
    "default": "lambda amount, account=self: account.deposit(amount)",
    "cache": "functools.lru_cache(self.deposit)",
    "weak method": "functools.partial(through, weakref.WeakMethod(self.deposit))",
    "weak proxy": "functools.partial(Account.deposit, weakref.proxy(self))",
    "generator": "primed(self.deposits())",
    "database": "in_database(lambda amount: self.deposit(amount))",
    "view": "lambda amount, view=dict(me=self).values(): next(iter(view)).deposit(amount)",
}


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("handler", HANDLERS.values(), ids=HANDLERS)
def test_a_stored_callback_runs_the_new_code_on_the_live_actor(cluster, cell, handler):
    notebook = cell(ACCOUNT.format(handler=handler, rate=1))
    account = cluster.actor(notebook.Account, name="account", checkpoint=sl.Checkpoint(every=None))
    account.handle(100).result()
    cluster.sandbox("account").reload(notebook.Account)
    assert account.handle(50).result() == 150
    cluster.sandbox("account").reload(cell(ACCOUNT.format(handler=handler, rate=2)).Account)
    assert account.handle(5).result() == 160
    cluster.sandbox("account").roll_back()
    assert account.handle(1).result() == 161


@pytest.mark.slow
@pytest.mark.parametrize("handler", HANDLERS.values(), ids=HANDLERS)
def test_a_stored_callback_survives_code_change_and_its_failure(cell, handler):
    with Runtime(cell(ACCOUNT.format(handler=handler, rate=1)).Server) as rt:
        rt.call("Server", 100)
        with pytest.raises(ReloadFailed, match="no rate"):
            rt.reload(cell(ACCOUNT.format(handler=handler, rate=0)).Server)
        assert rt.call("Server", 50) == 150
        rt.reload(cell(ACCOUNT.format(handler=handler, rate=2)).Server)
        assert rt.call("Server", 5) == 160


BOX = IMPORTS + """
class Item:
    def version(self): return {version}
class Vertex(Item):
    def __init__(self): self.name = 1; self.edges = {{self}}
    def __hash__(self): return self.name
class File(Item):
    def __init__(self): self.closed = []
    def __del__(self): self.closed.append(True)
class Late(Item, Exception):
    def __init__(self, days, reason): super().__init__(days)
def chain():
    head = None
    for _ in range(3000):
        item = Item(); item.next = head; head = item
    return head
class Box:
    starts = 0
    def __init__(self): {create}
    def __actor_start__(self): self.starts += 1
    def look(self): return ({item}).version(), self.starts
"""  # fmt: skip
UNCOPYABLE = {
    "hashed cycle": ("self.it = Vertex()", "self.it in self.it.edges and self.it"),
    "long chain": ("self.it = chain()", "self.it.next"),
    "exception": ("self.it = Late(1, 2)", "self.it"),
    "finalizer": ("self.it = File()", "self.it.closed or self.it"),
    "C queue": ("self.it = queue.SimpleQueue(); self.it.put(Item())", "self.it.get()"),
    "queue": (
        "self.it = queue.Queue(); self.it.put(Item()); self.id = id(self.it)",
        "id(self.it) == self.id and self.it.get()",
    ),
    "weak set": ("self.it = Item(); self.weak = weakref.WeakSet([self.it, self])", "len(self.weak) == 2 and self.it"),
    "generated": ("self.it = (Item() for _ in range(9))", "next(self.it)"),
    "iterated": ("self.it = (one for one in {Item(), Item()}); next(self.it)", "next(self.it)"),
    "factory": ("self.it = collections.defaultdict(lambda: Item())", "self.it[1]"),
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize(("create", "item"), UNCOPYABLE.values(), ids=UNCOPYABLE)
def test_new_method_bodies_reach_what_pickle_cannot_copy(cluster, cell, create, item):
    notebook = cell(BOX.format(version=1, create=create, item=item))
    box = cluster.actor(notebook.Box, name="box", checkpoint=sl.Checkpoint(every=None))
    cluster.sandbox("box").reload(cell(BOX.format(version=2, create=create, item=item)).Box)
    assert box.look().result() == (2, 2)


HIDDEN = {
    "structured array": ("numpy.array([(1, item)], dtype='i4,O')", "it[0][1]"),
    "masked array": ("numpy.ma.array([item])", "it[0]"),
    "list in an array": ("numpy.array([[item], None], dtype=object)", "it[0][0]"),
    "time zone": ("datetime.datetime(2000, 1, 1, tzinfo=item)", "it.tzinfo"),
    "future": ("(it := asyncio.Future()).set_result(item) or it", "it.result()"),
}


@pytest.mark.parametrize(("create", "find"), HIDDEN.values(), ids=HIDDEN)
def test_an_object_in_an_extension_type_stays_shared(cell, create, find):
    source = f"""{IMPORTS}
import asyncio, datetime, numpy
class Item(datetime.tzinfo): pass
class Server(GenServer):
    def init(self):
        item = Item()
        return item, {create}
    def handle_call(self, request, sender, state):
        item, it = state
        return Reply({find} is item and type(item) is Item, state)
"""
    with Runtime(cell(source).Server) as rt:
        rt.reload(cell(source).Server)
        assert rt.call("Server", "check")


UPLOADS = IMPORTS + """
import asyncio
class Uploads:
    done = 0
    async def start(self): asyncio.create_task(self.upload())
    async def upload(self):
        await asyncio.sleep(9)
        self.done += {}
class Server(GenServer):
    async def init(self):
        uploads = Uploads()
        await uploads.start()
        return uploads
"""  # fmt: skip


@pytest.mark.slow
def test_a_running_task_changes_the_live_actor(cluster, cell):
    uploads = cluster.actor(cell(UPLOADS.format(1)).Uploads, name="uploads")
    for step in (10, 100):
        uploads.start().result()
        cluster.sandbox("uploads").reload(cell(UPLOADS.format(step)).Uploads)
    cluster.sleep(10)
    assert uploads.done == 11


def test_a_reload_is_refused_while_a_task_holds_the_state_of_a_server(cluster, cell):
    sandbox = cluster.create_sandbox("uploads", cell(UPLOADS.format(1)).Server)
    with pytest.raises(ReloadFailed, match=r"runs Uploads\.upload on a part of the old state.*has ended"):
        sandbox.reload(cell(UPLOADS.format(2)).Server)
    cluster.sleep(10)
    sandbox.reload(cell("").Server)
    assert sandbox.get_state("Server").done == 1


ROWS = """
def to_line(cursor, row): return Line()
class Table:
    def __init__(self):
        self.database = sqlite3.connect(":memory:", check_same_thread=False)
        self.database.row_factory = to_line
    def total(self): return self.database.execute("select 1").fetchone().total()
"""


def test_a_function_that_an_extension_holds_sees_the_new_classes(cluster, cell):
    notebook = cell(LINE.format(1) + ROWS)
    table = cluster.actor(notebook.Table, name="table", checkpoint=sl.Checkpoint(every=None))
    cluster.sandbox("table").reload(cell(LINE.format(2) + ROWS).Table)
    assert table.total().result() == 2
    cluster.sandbox("table").roll_back()
    assert table.total().result() == 1


def test_an_enum_member_in_a_generator_is_refused(cluster, cell):
    source = "import enum\nclass Side(enum.Enum):\n    LEFT = {}\n"
    source += "class Box:\n    def __init__(self): self.it = (side for side in (Side.LEFT,))\n"
    source += "    def clear(self): self.it = None"
    cluster.actor(cell(source.format(1)).Box, name="box", checkpoint=sl.Checkpoint(every=None))
    with pytest.raises(ReloadFailed, match=r"generator.*would still use the old Side.*Remove that object"):
        cluster.sandbox("box").reload(cell(source.format(2)).Box)
    assert cluster.actor("box").clear().result() is None
    cluster.sandbox("box").reload(cell("").Box)


CUSTOMER = "import dataclasses\n@dataclasses.dataclass(frozen=True)\nclass Customer:\n    number: int\n"
BANK = """
class Bank:
    def __init__(self): self.balances = {}
    def deposit(self, amount):
        key = Customer(7)
        self.balances[key] = self.balances.get(key, 0) + amount
        return self.balances[key]
"""


@pytest.mark.slow
def test_a_class_can_move_to_a_module_and_back(cluster, cell, tmp_path, monkeypatch, request):
    bank = cluster.actor(cell(CUSTOMER + BANK).Bank, name="bank", durable=True)
    bank.deposit(100).result()
    (tmp_path / "bank_models.py").write_text(CUSTOMER)
    monkeypatch.syspath_prepend(tmp_path)
    request.addfinalizer(lambda: sys.modules.pop("bank_models"))
    cluster.sandbox("bank").reload(cell("from bank_models import Customer" + BANK).Bank)
    assert bank.deposit(10).result() == 110
    cluster.chaos.kill_sandbox("bank")
    assert bank.deposit(1).result() == 111
    cluster.sandbox("bank").roll_back()
    assert bank.deposit(1).result() == 112


def test_a_rollback_undoes_a_rename_from_before_the_first_object(cluster, cell):
    bank = cluster.actor(cell(CUSTOMER + BANK).Bank, name="bank")
    renamed = (CUSTOMER + BANK).replace("Customer", "Client")
    cluster.sandbox("bank").reload(cell(renamed + "Customer = Client").Bank)
    bank.deposit(100).result()
    cluster.sandbox("bank").roll_back()
    assert bank.deposit(10).result() == 110


@pytest.mark.slow
def test_a_rollback_undoes_two_renames(cluster, cell):
    bank = cluster.actor(cell(CUSTOMER + BANK).Bank, name="bank")
    bank.deposit(100).result()
    for old, new in [("Customer", "Client"), ("Client", "Patron")]:
        notebook = cell((CUSTOMER + BANK).replace("Customer", new) + f"{old} = {new}")
        cluster.sandbox("bank").reload(notebook.Bank)
        delattr(notebook, old)
    cluster.sandbox("bank").roll_back(1)
    assert bank.deposit(10).result() == 110


@pytest.mark.slow
def test_a_class_with_slots_can_be_renamed_with_an_alias(cluster, cell):
    source = CUSTOMER.replace("frozen=True", "frozen=True, slots=True") + BANK
    bank = cluster.actor(cell(source).Bank, name="bank")
    bank.deposit(100).result()
    cluster.sandbox("bank").reload(cell(source.replace("Customer", "Client") + "Customer = Client").Bank)
    assert bank.deposit(10).result() == 110


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("prefix", "risk"),
    [("del Customer\n", r"no successor for __main__\.Customer"), ("", "uses Client instead of Customer")],
    ids=["script", "notebook"],
)
def test_a_class_that_is_renamed_without_an_alias_is_refused(cluster, cell, prefix, risk):
    bank = cluster.actor(cell(CUSTOMER + BANK).Bank, name="bank", durable=True)
    bank.deposit(100).result()
    notebook = cell(prefix + (CUSTOMER + BANK).replace("Customer", "Client"))
    with pytest.raises(ReloadFailed, match=f"{risk}.*Customer = NewName"):
        cluster.sandbox("bank").reload(notebook.Bank)
    cluster.sandbox("bank").reload(cell("Customer = Client").Bank)
    assert bank.deposit(10).result() == 110


LINE = IMPORTS + "@dataclasses.dataclass\nclass Line:\n    def total(self): return {}\n"
SHOP = """
@dataclasses.dataclass
class Order:
    lines: list[Line]
    {attribute}
class Shop:
    def __init__(self): self.order = Order([Line()])
    def totals(self): return {{line.total() for line in [*self.order.lines, Line(), {line}]}}
"""


@pytest.mark.slow
def test_an_annotation_does_not_keep_the_old_class(cluster, cell):
    shop = cluster.actor(cell(LINE.format(1) + SHOP.format(attribute="", line="")).Shop, name="shop")
    for total in (2, 3):
        cluster.sandbox("shop").reload(cell(LINE.format(total)).Shop)
        assert shop.totals().result() == {total}
    cluster.sandbox("shop").roll_back()
    assert shop.totals().result() == {2}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("attribute", "line"),
    [
        ("accepts = Line", "Order.accepts()"),
        ("first: Line = dataclasses.field(default_factory=Line)", "Order([]).first"),
    ],
)
def test_a_class_that_was_not_redefined_gets_the_new_class(cluster, cell, attribute, line):
    notebook = cell(LINE.format(1) + SHOP.format(attribute=attribute, line=line))
    shop = cluster.actor(notebook.Shop, name="shop", durable=True)
    with pytest.warns(UserWarning, match="Order was defined with an earlier Line"):
        cluster.sandbox("shop").reload(cell(LINE.format(2)).Shop)
    assert shop.totals().result() == {2}
    cluster.chaos.kill_sandbox("shop")
    assert shop.totals().result() == {2}


PAGES = """
import pydantic, typing
T = typing.TypeVar("T")
class Page(pydantic.BaseModel, typing.Generic[T]):
    item: T
    def total(self): return self.item.total() + {}
class Book:
    def __init__(self): self.page = Page[Line | None](item=Line())
    def totals(self): return self.page.total(), type(self.page)(item=dict()).total()
"""


@pytest.mark.slow
@pytest.mark.filterwarnings("error::UserWarning")
def test_a_generic_model_gets_its_new_origin_and_arguments(cluster, cell):
    book = cluster.actor(cell(LINE.format(1) + PAGES.format(10)).Book, name="book", durable=True)
    cluster.sandbox("book").reload(cell(LINE.format(2) + PAGES.format(20)).Book)
    assert book.totals().result() == (22, 22)
    cluster.chaos.kill_sandbox("book")
    assert book.totals().result() == (22, 22)
    cluster.sandbox("book").roll_back()
    assert book.totals().result() == (11, 11)


def test_a_local_subclass_of_a_changed_class_is_refused(cluster, cell):
    source = "class Shop:\n    def __init__(self): self.line = type('Special', (Line,), dict())()"
    cluster.actor(cell(LINE.format(1) + source).Shop, name="shop")
    with pytest.raises(ReloadFailed, match=r"no successor for __main__\.Special"):
        cluster.sandbox("shop").reload(cell(LINE.format(2)).Shop)
    cluster.sandbox("shop").reload(cell("").Shop, accept_edits=["Special"])


RULES = """
class Rules:
    rules = ()
    def add(self, rule): self.rules += (rule,)
    def run(self): return [rule() for rule in self.rules]
"""


@pytest.mark.slow
def test_a_function_from_a_message_is_found_by_name_unless_that_is_ambiguous(cluster, cell):
    rules = cluster.actor(cell(RULES).Rules, name="rules")
    rules.add(cell("def rule(): return 1").rule).result()
    cluster.sandbox("rules").reload(cell("def rule(): return 2").Rules)
    assert rules.run().result() == [2]
    rules.add(cell("def rule(): return 3").rule).result()
    with pytest.raises(
        ReloadFailed, match=r"different functions with the name rule.*accept_edits=\['rule'\]"
    ):
        cluster.sandbox("rules").reload(cell(RULES).Rules)
    cluster.sandbox("rules").reload(cell(RULES).Rules, accept_edits=["rule"])
    assert rules.run().result() == [2, 3]


KEEPER = """
class Keeper(GenServer):
    def init(self, *lines): return [Line(), *lines]
    def handle_info(self, line, lines): return [*lines, line]
    def handle_call(self, delay, sender, lines):
        if delay:
            send_after(self_(), Line(), delay)
        return Reply([line.total() for line in lines if type(line) is Line], lines)
def app(*names): return supervisor([child(Keeper, id=name, name=name) for name in names], name="top")
"""


@pytest.mark.slow
def test_a_stopped_child_gets_the_classes_of_the_version_that_restarts_it(cluster, cell):
    sandbox = cluster.create_sandbox("keepers", cell(LINE.format(1) + KEEPER).app("a", "b"))
    sandbox.reload(cell(LINE.format(2)).app("a", "b"))
    sandbox.reload(cell(LINE.format(3)).app("a"))
    sandbox.roll_back(1)
    assert sandbox.call("a", 0) == sandbox.call("b", 0) == [1]


def test_an_added_child_gets_the_new_classes_also_for_its_restarts(cluster, cell):
    notebook = cell(LINE.format(1) + KEEPER)
    sandbox = cluster.create_sandbox("keepers", notebook.app("a"))
    sandbox.start_child("top", notebook.child(notebook.Keeper, notebook.Line(), id="b", name="b"))
    sandbox.reload(cell(LINE.format(2) + KEEPER.replace("line.total()", "-line.total()")).app("a"))
    assert sandbox.call("b", 0) == [-2, -2]
    sandbox.terminate_child("top", "b")
    sandbox.restart_child("top", "b")
    assert sandbox.call("b", 0) == [-2, -2]


def test_queued_and_delayed_messages_get_the_new_classes(cluster, cell):
    notebook = cell(LINE.format(1) + KEEPER)
    sandbox = cluster.create_sandbox("keepers", notebook.app("a"))
    sandbox.call("a", 2)
    sandbox.suspend("a")
    sandbox.send("a", notebook.Line())
    sandbox.reload(cell(LINE.format(2)).app("a"))
    sandbox.resume("a")
    cluster.sleep(3)
    assert sandbox.call("a", 0) == [2, 2, 2]


def test_a_crash_restores_an_added_child_with_its_new_version(cluster, cell):
    notebook = cell(LINE.format(1) + KEEPER)
    sandbox = cluster.create_sandbox("keepers", notebook.app(), checkpoint=sl.Checkpoint(durability="reply"))
    sandbox.start_child("top", notebook.child(notebook.Keeper, id="b", name="b"))
    doubling = "(GenServer):\n    version = 2\n    def code_change(self, old, lines): return 2 * lines"
    sandbox.reload(cell(KEEPER.replace("(GenServer):", doubling)).app())
    cluster.chaos.kill_sandbox("keepers")
    assert sandbox.call("b", 0) == [1, 1]


def test_a_busy_added_child_prevents_a_reload(cluster, cell):
    busy = KEEPER.replace(
        "(GenServer):", "(GenServer):\n    async def handle_cast(self, *_): await asyncio.sleep(99)"
    )
    notebook = cell("import asyncio" + LINE.format(1) + busy)
    sandbox = cluster.create_sandbox("keepers", notebook.app())
    sandbox.start_child("top", notebook.child(notebook.Keeper, id="b", name="b"))
    sandbox.cast("b", "wait")
    with pytest.raises(ReloadFailed, match=r"b was busy.*accept_edits=\['Keeper'\]"):
        sandbox.reload(cell(LINE.format(2)).app())
    sandbox.reload(notebook.app(), accept_edits=[notebook.Keeper])


@pytest.mark.parametrize(("alias", "accepted", "total"), [(True, [], 10), (False, ["deposit"], 5)])
def test_a_removed_method_needs_an_alias_or_stays_bound_to_the_live_actor(
    cluster, cell, alias, accepted, total
):
    source = ACCOUNT.format(handler="self.deposit", rate=1)
    account = cluster.actor(cell(source).Account, name="account")
    renamed = ACCOUNT.format(handler="self.deposit", rate=2).replace("deposit", "credit")
    with pytest.raises(ReloadFailed, match=r"no successor for __main__\.Account\.deposit.*alias"):
        cluster.sandbox("account").reload(cell(renamed).Account)
    edited = cell(renamed + "\nAccount.deposit = Account.credit" * alias).Account
    cluster.sandbox("account").reload(edited, accept_edits=accepted)
    assert account.handle(5).result() == total


def test_a_new_child_can_call_an_added_child_that_is_unchanged(cluster, cell):
    notebook = cell(LINE.format(1) + KEEPER)
    sandbox = cluster.create_sandbox("keepers", notebook.app())
    sandbox.start_child("top", notebook.child(notebook.Keeper, id="b", name="b"))
    cell("class Asker(GenServer):\n    async def init(self): return await call('b', 0)")
    sandbox.reload(notebook.supervisor([notebook.child(notebook.Asker, name="asker")], name="top"))
    assert sandbox.get_state("asker") == [1]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("version", [1, 2])
def test_a_checkpoint_from_before_a_reload_gets_the_new_classes(cluster, cell, version):
    sandbox = cluster.create_sandbox("keepers", cell(LINE.format(1) + KEEPER).app("a"))
    before = sandbox.checkpoint()
    notebook = cell(LINE.format(2) + KEEPER.replace("(GenServer):", f"(GenServer):\n    version = {version}"))
    sandbox.reload(notebook.app("a"))
    sandbox.restore(before["epoch"], before["seq"])
    cluster.sleep(2)
    assert not cluster.alerts()
    assert sandbox.call("a", 0) == [2]
