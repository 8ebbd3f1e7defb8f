"""Under another Python, a sandbox waits for its program, and then finds its classes by name.

Here only the marks of the pickles are foreign. `test_released_state.py` and `test_moving_python.py` have
foreign bytecode.
"""

import io
import pickle

import cloudpickle
import pytest

import superlearner as sl
from superlearner.cluster.storage.state_dir import read_newest
from superlearner.errors import NotSerializable, ReloadFailed
from superlearner.otp._runtime import snapshot
from superlearner.sandbox.payloads import payload
from superlearner.teaching import Progress, Questions
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.testing import VirtualCluster
from tests.support.released.other_python import Upgrade
from tests.support.released.releases import RELEASES

pytestmark = pytest.mark.slow

BOX = """
class Box:
    def put(self, value):
        self.value = value
    def get(self):
        return self.value
    def call(self, *args):
        return self.value(*args)
"""


@pytest.fixture
def upgrade(tmp_path, monkeypatch):
    with VirtualCluster() as cluster:
        yield Upgrade(cluster, tmp_path, monkeypatch)


def stored(upgrade, definitions, value, **options):
    upgrade.before(BOX, definitions, f"declare(Box).put({value}).result()", **options)


def loaded(upgrade, definitions, accepted=()):
    return upgrade.after(BOX, definitions, f"got = declare(Box, accept_edits={accepted!r}).get().result()")


def test_calls_raise_and_say_how_to_continue(upgrade):
    stored(upgrade, "", 7)
    with pytest.raises(sl.SandboxFailed, match=r'Python 3.9.*if_exists="reload"') as refused:
        upgrade.cluster.actor("it").get().result()
    assert not {"reset", "replace", "destroy", "discard"} & set(str(refused.value).replace("(", " ").split())
    assert loaded(upgrade, "").got == 7


def test_a_declaration_without_if_exists_is_not_told_to_delete_the_state(upgrade):
    stored(upgrade, "", 7)
    with pytest.raises(sl.errors.SandboxExists, match='if_exists="reload"') as refused:
        upgrade.after(BOX, "cluster.actor(Box, name='it')")
    assert "replace" not in str(refused.value)


def test_a_refused_start_is_not_repeated(upgrade):
    stored(upgrade, ORDER, "Order(1)")
    loaded(upgrade, ORDER)
    failures = upgrade.cluster.events(kind="start_failed")
    assert len({event.epoch for event in failures if "__main__:Order" in str(event.reason)}) == 1


def test_a_slow_conversion_has_more_time_and_never_starts_afresh(upgrade):
    script = """
        import asyncio
        class Till(GenServer):
            version = {}
            def init(self):
                return 0
            async def code_change(self, old, total):
                await asyncio.sleep({})
                return total
            def handle_call(self, amount, sender, total):
                return Reply(total + amount, total + amount)
        till = cluster.create_sandbox("it", Till, checkpoint=sl.Checkpoint(every=5), if_exists="reload")
        got = till.call("Till", 5)
    """
    upgrade.before(script.format(1, 0))
    with pytest.raises(ReloadFailed, match="timed out after 300 s"):
        upgrade.after(script.format(2, 400))
    assert upgrade.after(script.format(2, 200)).got == 10


def test_another_class_does_not_get_the_state_by_accident(upgrade):
    stored(upgrade, "", 7)
    other = "class Other:\n    def get(self): return self.value"
    with pytest.raises(sl.errors.InvalidSpec, match=r"class Box, but .* no method call\(\)"):
        upgrade.after(other, "declare(Other)")
    assert upgrade.after(BOX.replace("Box", "Crate"), "got = declare(Crate).get().result()").got == 7


def test_the_code_of_the_first_release_is_refused_although_it_has_no_mark():
    spec, *_ = pickle.loads(read_newest(RELEASES[0] / "state/cluster/sandboxes/shop/spec"))
    with pytest.raises(NotSerializable, match=r"Python 3\.11"):
        payload.loads(spec.application, "the application")


def test_no_rollback_returns_to_the_other_code(upgrade):
    stored(upgrade, "", 7)
    loaded(upgrade, "")
    with pytest.raises(sl.SuperlearnerError, match="no earlier version"):
        upgrade.cluster.sandbox("it").roll_back()


def test_a_checkpoint_of_the_other_python_can_still_be_restored(upgrade):
    upgrade.before(BOX, "declare(Box, checkpoint=sl.Checkpoint(keep=9)).put(7).result()")
    sandbox = upgrade.cluster.sandbox("it")
    earlier, *_ = sandbox.checkpoints().found
    loaded(upgrade, "")
    sandbox.restore(earlier.epoch, earlier.seq)
    assert upgrade.cluster.actor("it").get().result() == 7


def test_after_another_reload_such_a_checkpoint_is_refused_if_it_lacks_a_class(upgrade):
    upgrade.before(BOX, ORDER, "declare(Box, checkpoint=sl.Checkpoint(keep=19)).put(Order(7)).result()")
    sandbox = upgrade.cluster.sandbox("it")
    earlier, *_ = sandbox.checkpoints().found
    loaded(upgrade, ORDER)
    upgrade.after(BOX, ORDER, "declare(Box).put(1).result()")
    upgrade.after(BOX + "    def more(self): ...", "declare(Box)")
    with pytest.raises(sl.errors.CheckpointFailed, match="another Python has stored it"):
        sandbox.restore(earlier.epoch, earlier.seq)
    assert upgrade.cluster.actor("it").get().result() == 1


def test_a_lesson_removes_what_lessons_have_left_without_a_message(upgrade):
    lesson = Questions(find_lesson("06"), Progress(), upgrade.cluster)
    id = lesson.start("superlearner.cli.demo_app:Counter").id.replace("-06-", "-05-")
    lesson.clean_up()
    upgrade.before(BOX, f"declare(Box), cluster.actor(Box, name={id!r})")
    assert "other lessons" not in repr(lesson.recall())
    assert [info.id for info in upgrade.cluster.sandboxes()] == ["it"]


def test_data_that_is_a_pickle_of_another_python_is_no_code(upgrade):
    spec, *_ = pickle.loads(read_newest(RELEASES[0] / "state/cluster/sandboxes/shop/spec"))
    assert upgrade.cluster.actor(io.BytesIO, spec.application).getvalue().result() == spec.application


# -- Classes

ORDER = "@dataclass\nclass Order:\n    amount: int"
FROZEN = "@dataclass(frozen=True, slots=True)\nclass Order:\n    "
TUPLE = "class Order(typing.NamedTuple):\n    "
KIND = "class Kind(enum.Enum):\n    "
TO_CENTS = "\n    def __setstate__(self, saved): self.amount = saved['amount'] * 100"


@pytest.mark.parametrize(
    ("old", "value", "new", "expected"),
    [
        (ORDER, "Order(1)", ORDER + "\n    notes: list = field(default_factory=list)", "Order(1, [])"),
        (FROZEN + "a: int; b: int", "{Order(1, 2)}", FROZEN + "b: int; a: int; c: int = 3", "{Order(2, 1)}"),
        (TUPLE + "a: int; b: int", "Order(1, 2)", TUPLE + "b: int; a: int; c: int = 3", "Order(2, 1)"),
        (KIND + "A = 1; B = 2", "Kind.A", KIND + "B = 1; A = 2", "Kind.A"),
        (ORDER, "Order(1)", ORDER.replace("Order", "Sale") + "\nOrder = Sale", "Sale(1)"),
        (
            FROZEN + "a: int; b: int",
            "sl.DurableDict({n: Order(n, 0) for n in range(3)})",
            FROZEN + "b: int; a: int",
            "sl.DurableDict({n: Order(0, n) for n in range(3)})",
        ),
    ],
    ids=["new field", "slots", "named tuple", "enum", "alias", "records"],
)
def test_an_edit_that_a_reload_accepts_is_converted(upgrade, old, value, new, expected):
    stored(upgrade, old, value)
    main = loaded(upgrade, new)
    assert main.got == eval(expected, vars(main))
    upgrade.cluster.chaos.kill_sandbox("it")
    assert upgrade.cluster.actor("it").get().result() == main.got


@pytest.mark.parametrize(
    ("old", "value", "new", "error"),
    [
        (ORDER, "Order(1)", ORDER.replace("amount: int", "cents: int = 0"), "lost amount and gained cents"),
        (ORDER, "Order(1)", ORDER + "\n    tax: int", "stored objects lack Order.tax"),
        (KIND + "A = 1", "Kind.A", KIND + "B = 1", "Kind.A, which the new Kind lacks"),
        (FROZEN + "a: int", "{Order(1)}", "class Order:\n    pass", "hashes by identity"),
        (ORDER, "Order(1)", "", r"no unique successor for __main__\.Order.*`class Order: pass`"),
        (ORDER, "Order(1)", ORDER + "\n    def __post_init__(self): self.notes = []", "attribute notes"),
        (ORDER, "Order(1)", ORDER + TO_CENTS, "changes amount again"),
    ],
    ids=[
        "renamed field",
        "no default",
        "lost member",
        "lost equality",
        "lost class",
        "new attribute",
        "hook",
    ],
)
def test_a_refusal_changes_nothing(upgrade, old, value, new, error):
    stored(upgrade, old, value)
    with pytest.raises(ReloadFailed, match=error):
        loaded(upgrade, new)
    main = loaded(upgrade, old)
    assert main.got == eval(value, vars(main))


@pytest.mark.parametrize(
    ("old", "value", "data"),
    [
        (FROZEN + "a: int", "Order(1)", {"a": 1}),
        (TUPLE + "a: int", "Order(1)", {"a": 1}),
        ("class Order(enum.Enum):\n    A = 1", "Order.A", {"name": "A", "value": 1}),
        ("import pydantic\nclass Order(pydantic.BaseModel):\n    a: int", "Order(a=1)", {"a": 1}),
    ],
    ids=["slots", "named tuple", "enum", "pydantic"],
)
def test_an_empty_class_gets_the_data_out(upgrade, old, value, data):
    stored(upgrade, old, value)
    assert vars(loaded(upgrade, "class Order: pass", ["Order"]).got) == data


def test_the_data_of_a_lost_actor_class_can_be_read(upgrade):
    upgrade.before("""
        class Lost:
            def __init__(self):
                self.counts = collections.defaultdict(lambda: 0, tea=2)
                sl.call_later(86400, self.ring)
            def ring(self): ...
        declare(Lost)
    """)
    script = "class Lost: pass\ncounts = declare(Lost, accept_edits={}).counts"
    with pytest.raises(ReloadFailed, match=r"no method ring.*lambda.*accept_edits=\['Lost'\]"):
        upgrade.after(script.format([]))
    counts = upgrade.after(script.format(["Lost"])).counts
    assert counts == {"tea": 2}
    with pytest.raises(LookupError, match="has no successor"):
        counts["cake"]


def test_the_classes_of_one_factory_stay_apart(upgrade):
    factory = """
        def row(size):
            class Row:
                def width(self):
                    return size
            return Row
        Short, Long = row(2), row(9)
    """
    stored(upgrade, factory, "[Long(), Short()]")
    main = loaded(upgrade, factory)
    assert list(map(type, main.got)) == [main.Long, main.Short]


def test_a_changed_child_id_is_refused(upgrade):
    script = """
        class Till(GenServer):
            def init(self):
                return 5
        cluster.create_sandbox("it", supervisor([child(Till, id={!r})]), if_exists="reload")
    """
    upgrade.before(script.format("front"))
    with pytest.raises(ReloadFailed, match=r"has no child .*front"):
        upgrade.after(script.format("back"))


# -- Class attributes and globals

TALLY = """
class Kind(enum.Enum):
    A = 1
SEEN = {seen}
NOTHING = object()
class Tally:
    counts = {counts}
    def __init__(self):
        self.last = NOTHING
    def add(self):
        self.counts[Kind.A] += 1
        SEEN.append(1)
        return self.counts[Kind.A], len(SEEN), self.last is NOTHING
got = declare(Tally, accept_edits={accepted}).add().result()
"""


def tally(seen="[]", counts="{Kind.A: 0}", accepted=()):
    return TALLY.format(seen=seen, counts=counts, accepted=accepted)


def test_changed_variables_and_constants_carry_over(upgrade):
    upgrade.before(tally())
    assert upgrade.after(tally()).got == (2, 2, True)
    upgrade.cluster.chaos.kill_sandbox("it")
    assert upgrade.after(tally()).got == (3, 3, True)


@pytest.mark.parametrize(
    ("edit", "error", "accepted"),
    [
        ({"seen": "[0, 0, 0]"}, "another initial value for the global SEEN", (2, 4, True)),
        ({"counts": "{Kind.A: 10}"}, "Tally.counts would keep its stored value", (2, 2, True)),
    ],
)
def test_an_edited_initial_value_must_be_meant(upgrade, edit, error, accepted):
    upgrade.before(tally())
    with pytest.raises(ReloadFailed, match=error):
        upgrade.after(tally(**edit))
    assert upgrade.after(tally(**edit, accepted=["Tally"])).got == accepted


def test_a_state_without_class_ids_keeps_its_variables_and_nested_classes(upgrade, monkeypatch):
    script = """
        class Desk:
            issued = 0
            class Ticket: ...
            def issue(self):
                Desk.issued += 1
                self.last, before = Desk.Ticket(), getattr(self, "last", None)
                return Desk.issued, type(before) is Desk.Ticket
        got = declare(Desk, durable=False, accept_edits={}).issue().result()
    """
    with monkeypatch.context() as as_in_the_first_releases:
        as_in_the_first_releases.setattr(
            snapshot, "_by_value", lambda _, value, *__: cloudpickle.dumps(value)
        )
        upgrade.before(script.format([]))
    with pytest.raises(ReloadFailed, match=r"Desk\.issued would keep its stored value"):
        upgrade.after(script.format([]))
    assert upgrade.after(script.format(["Desk"])).got == (2, True)


# -- Lambdas and closures

RULES = """
class Rules:
    def __init__(self):
        self.a = collections.defaultdict(lambda: {first}); self.b = collections.defaultdict(lambda: {second})
    def get(self):
        return self.a.default_factory(), self.b.default_factory()
got = declare(Rules, accept_edits={accepted}).get().result()
"""


def rules(first="0", second="[]", accepted=()):
    return RULES.format(first=first, second=second, accepted=accepted)


def test_unedited_lambdas_need_no_confirmation_even_if_they_have_moved(upgrade):
    upgrade.before(rules())
    assert upgrade.after("\n\n", rules("[ ]", "0")).got == (0, [])


def test_an_edited_lambda_is_listed_until_it_is_confirmed(upgrade):
    upgrade.before(rules())
    with pytest.raises(
        ReloadFailed, match=r"Rules.__init__.<lambda> from shop.py:10:50 would get"
    ) as refused:
        upgrade.after(rules("1"))
    assert str(refused.value).count("would get") == 1
    assert upgrade.after(rules("1", accepted=["closures of Rules"])).got == (1, [])
    assert upgrade.after(rules("1")).got == (1, [])


def test_lambdas_without_a_hash_are_matched_by_position_and_listed_together(upgrade):
    upgrade.before(rules(), has_source=False)
    with pytest.raises(ReloadFailed, match=r"would get.*would get.*accept_edits=\['closures of Rules'\]"):
        upgrade.after("\n\n", rules())
    assert upgrade.after("\n\n", rules(accepted=["closures of Rules"])).got == (0, [])


def test_confirming_a_lambda_excuses_no_other_edit_of_its_class(upgrade):
    upgrade.before(rules(), has_source=False)
    edited = rules(accepted=["closures of Rules"]).replace(
        "    def get", "        self.notes = []\n    def get"
    )
    with pytest.raises(ReloadFailed, match=r"notes.*accept_edits=\['Rules'\]") as refused:
        upgrade.after(edited)
    assert "would get" not in str(refused.value)


def test_two_lambdas_never_get_the_code_of_one(upgrade):
    upgrade.before(rules())
    with pytest.raises(ReloadFailed, match="would get the same code"):
        upgrade.after(rules(accepted=["Rules"]).replace("lambda: []", "list"))


@pytest.mark.parametrize(
    "definitions",
    [
        "rule = lambda n: 3 * n",
        "def rule(n):\n    return 3 * n",
        "def times(factor):\n    return lambda n: factor * n\nrule = times(3)",
    ],
    ids=["lambda", "function", "closure"],
)
def test_a_function_that_came_in_an_argument_is_found(upgrade, definitions):
    stored(upgrade, definitions, "rule")
    assert upgrade.after(BOX, definitions, "got = declare(Box).call(2).result()").got == 6


def test_a_lambda_among_the_arguments_of_the_constructor_is_found(upgrade):
    script = """
        class Pricer:
            def __init__(self, rule):
                self.rules = sl.DurableDict({n: (lambda price, n=n: rule(price) + n) for n in range(3)})
            def price(self):
                return self.rules[2](10)
        got = declare(Pricer, lambda price: 2 * price).price().result()
    """
    upgrade.before(script)
    assert upgrade.after(script).got == 22


# -- Requests and collections


def test_a_retried_request_with_a_class_gets_its_stored_reply(upgrade):
    script = """
        class Till(GenServer):
            def init(self):
                return 0
            def handle_call(self, order, sender, total):
                total += getattr(order, "amount", order)
                return Reply(Order(total), total)
        till = cluster.create_sandbox("till", Till, durable=True, if_exists="reload")
        got = [till.call("Till", Order(3), request_id="a"), till.call("Till", 4, request_id="b")]
    """
    upgrade.before(ORDER + "\n    def old(self): ...", script)
    main = upgrade.after(ORDER, script)
    assert main.got == [main.Order(3), main.Order(7)]
    with pytest.raises(sl.errors.RequestIdTaken):
        main.till.call("Till", main.Order(5), request_id="a")


def test_no_shard_is_converted_if_a_later_one_refuses(upgrade):
    script = """
        class Cart:
            def __init__(self, key):
                self.value = None
            def put(self, value):
                self.value = value
        carts = cluster.actors(Cart, name="carts", shards=3, if_exists="reload")
    """
    fill = """
        from superlearner.core.durability.shards import shard_of
        key = next(key for key in range(99) if shard_of(key, 3) == 2)
    """
    upgrade.before(ORDER, script, fill, "carts[key].put(Order(1)).result()")
    with pytest.raises(ReloadFailed, match=r"carts-2-of-3.*Order"):
        upgrade.after(script)
    assert all("Python 3.9" in info.reason for info in upgrade.cluster.sandboxes())
    main = upgrade.after(ORDER, script, fill)
    assert main.carts[main.key].value == main.Order(1)
