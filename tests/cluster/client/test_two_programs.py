"""Two programs, each in its own process, use the same definitions with the same actors."""

import itertools
from concurrent.futures import ThreadPoolExecutor

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from tests.support.cluster.cluster_kit import awaiting
from tests.support.cluster.ported_programs import PROGRAMS

pytestmark = pytest.mark.slow


def kill(cluster, name):
    with awaiting(cluster, "sandbox_restarted", sandbox=name) as restarted:
        send_signal(cluster.sandbox(name).info().pid, SIGKILL)
        restarted()


def migrate(cluster, name):
    here = cluster.sandbox(name).info().node
    cluster.sandbox(name).migrate(next(node.name for node in cluster.nodes() if node.name != here))


@pytest.mark.full
@pytest.mark.parametrize("name", PROGRAMS)
def test_a_ported_program_gives_the_results_of_a_plain_object(cluster, programs, fresh, name):
    def start(program, edit=("", "")):
        for module in PROGRAMS[name].keys() - {"edit"}:
            (program.folder / f"{module}.py").write_text(PROGRAMS[name][module].replace(*edit))
        program.run(
            "step = import_again('model', 'server', 'driver').step; from server import Server\n"
            f"actor = cluster.actor(Server, name={fresh!r}, durable=True, get_if_exists=True)\n"
            "call = lambda method, *args: getattr(actor, method)(*args).result(30)"
        )

    def deploy(edit):
        for program in programs:
            start(program, edit)
        programs[1].run(f"cluster.sandbox({fresh!r}).reload(Server)")

    for program in programs:
        start(program)
    programs[0].run(
        "import asyncio, copy, inspect; plain = Server()\n"
        "def call_plain(method, *args):\n"
        "    value = getattr(plain, method)(*args)\n"
        "    return asyncio.run(value) if inspect.iscoroutine(value) else copy.deepcopy(value)"
    )
    expected = [programs[0](f"step(call_plain, {n})") for n in range(18)]
    events = {
        3: lambda: kill(cluster, fresh),
        6: lambda: deploy(("", "")),
        9: lambda: migrate(cluster, fresh),
        12: lambda: deploy(PROGRAMS[name]["edit"]),
        15: lambda: kill(cluster, fresh),
    }
    for n, result in enumerate(expected):
        events.get(n, lambda: None)()
        assert programs[n % 2](f"step(call, {n})") == result, n
    assert [program.warnings() for program in programs] == ["[]"] * 2


SLOW_SHOP = """
import time
RELEASE = {release}
class SlowShop:
    def release(self, seconds=0):
        time.sleep(seconds)
        return RELEASE
shop = cluster.actor(SlowShop, name={name!r}, durable=True, if_exists="reload")
"""


@pytest.mark.full
def test_simultaneous_declarations_of_the_same_code_make_one_version(cluster, programs, fresh):
    programs[0].run(SLOW_SHOP.format(release=1, name=fresh))
    programs[0].run("busy = shop.release(2)")  # so that both compare their code before either has reloaded
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda program: program.run(SLOW_SHOP.format(release=2, name=fresh)), programs))
    assert len(cluster.sandbox(fresh).versions()) == 2
    assert cluster.actor(fresh).release().result() == 2
    cluster.sandbox(fresh).roll_back()
    assert cluster.actor(fresh).release().result() == 1


FACTORY = """
def make{C}(a):
    class Made:
        def f(self): return a
    return Made
Twin{C}, {C} = make{C}({value!r}), make{C}({value!r})
"""
#: Definitions of ``{C}``, each with an expression for one of its objects.
KINDS = [
    ("class {C}(enum.Enum):\n    A = {value!r}\n    B = ...", "{C}.A"),
    ("@dataclasses.dataclass(frozen=True)\nclass {C}:\n    a: object = {value!r}", "{C}()"),
    ("class {C}(LookupError):\n    def f(self, a={value!r}): return a", "{C}()"),
    ("{C} = collections.namedtuple('{C}', 'a', defaults=[{value!r}])", "{C}()"),
    ("class Base{C}:\n    def f(self): return {value!r}\nclass {C}(Base{C}): pass", "{C}()"),
    ("class In{C}:\n    class Inner:\n        def f(self): return {value!r}\n{C} = In{C}.Inner", "{C}()"),
    (FACTORY, "{C}()"),
]
KEEPERS = """
class Keeper:
    def keep(self, value): self.kept = value
    def get(self): return self.kept
    def is_same(self, value): return type(value) is type(self.kept)
    def fail(self): raise self.kept if isinstance(self.kept, Exception) else ValueError(self.kept)
    def ask(self, other): return other.is_same(self.kept).result()

class KeepingServer(GenServer):
    def init(self): return {}
    def handle_call(self, value, sender, state): return Reply(state.setdefault("kept", value), state)

def raised(keeper):
    error = keeper.fail().exception(30)
    return error.args[0] if type(error) is ValueError else error

dask = cluster.get_client()
"""
#: Expressions that are true if `cls` survives a route; `value` is one of its objects.
ROUTES = {
    "argument": "keeper.is_same(value).result(30)",
    "result": "type(keeper.get().result(30)) is cls",
    "exception": "type(raised(keeper)) is cls",
    "actor": "keeper.ask(other).result(30) and type(other.get().result(30)) is cls",
    "server": "type(server.call('KeepingServer', value)) is cls",
    "task result": "type(dask.submit(lambda k: k.get().result(30), keeper, pure=False).result(30)) is cls",
    "task": "dask.submit(lambda k, v: k.is_same(v).result(30) and type(k.get().result(30)) is type(v), keeper, "
    "*([value] if in_script else [dask.submit(lambda k: k.get().result(30), keeper)]), pure=False).result(30)",
}
VALUES = st.recursive(
    st.integers() | st.text(max_size=3) | st.none(), st.frozensets, max_leaves=3
) | st.tuples(st.binary())
_numbers = itertools.count()


@pytest.mark.full
@settings(max_examples=7, derandomize=True, phases=[Phase.generate])
@given(
    kind=st.sampled_from(KINDS),
    value=VALUES,
    in_script=st.booleans(),
    routes=st.permutations([*ROUTES, "kill", "migrate", "reload"]),
)
def test_a_generated_class_is_one_class_on_every_route(cluster, programs, kind, value, in_script, routes):
    name = f"Generated{next(_numbers)}"
    source, make = (text.format(C=name, value=value) for text in kind)
    for number, program in enumerate(programs):
        definition = "\n" * number + "import collections, dataclasses, enum\n" + source
        (program.folder / f"{name}_module.py").write_text(definition)
        program.run(definition if in_script else f"{name} = import_again('{name}_module').{name}")
        program.run(KEEPERS + f"cls, value, in_script = {name}, {make}, {in_script}")
        program.run(
            f"keeper, other = (cluster.actor(Keeper, name='{name}' + end, durable=True, get_if_exists=True) "
            "for end in ('', '-other'))"
        )
    first, second = programs
    first.run(
        "keeper.keep(value).result(30), other.keep(value).result(30)\n"
        f"server = cluster.create_sandbox('{name}-server', KeepingServer); server.call('KeepingServer', value)"
    )
    second.run(f"server = cluster.sandbox('{name}-server')")
    for route in (*routes, "argument", "result"):
        if route in ROUTES:
            assert [second(ROUTES[route]), first(ROUTES[route])] == ["True"] * 2, route
        elif route == "reload":
            second.run(f"cluster.sandbox('{name}').reload(Keeper); server.reload(KeepingServer)")
        else:
            {"kill": kill, "migrate": migrate}[route](cluster, name)
    assert [program.warnings() for program in programs] == ["[]"] * 2
    for end in ("", "-other", "-server"):
        cluster.destroy_sandbox(name + end)


LEDGER = """
import enum
class Kind(enum.Enum):
    IN, OUT = 1, 2
class Ledger:
    def __init__(self): self.kinds = [Kind.IN]
    def count(self, kind): return self.kinds.count(kind), kind.value
    async def refuse(self, kind): raise ValueError(1 / 0)
"""


def test_a_changed_class_is_refused_until_a_reload_converts_the_state(programs, fresh):
    first, second = programs
    first.run(LEDGER + f"cluster.actor(Ledger, name={fresh!r})")
    second.run(
        LEDGER.replace("1, 2", "3, 4")
        + f"ledger, sandbox = cluster.actor({fresh!r}), cluster.sandbox({fresh!r})"
    )
    for method in ("refuse", "count"):
        assert second(f"ledger.{method}(Kind.IN).exception(30)").startswith("ClassMismatch")
    assert second("[ledger.kinds[0].value for _ in range(2)]") == "[3, 3]"
    assert second.warnings().count("class Kind than this program") == 1
    second.run("sandbox.reload(Ledger)")
    assert second("ledger.count(Kind.IN).result(30)") == "(1, 3)"
    with pytest.raises(AssertionError, match=r"ReloadFailed.*Kind\.IN"):
        first.run(LEDGER.replace("IN", "DEPOSIT") + f"cluster.sandbox({fresh!r}).reload(Ledger)")
    assert second("ledger.count(Kind.IN).result(30)") == "(1, 3)"
    second.run("sandbox.roll_back()")
    first.run(LEDGER)
    assert first(f"cluster.actor({fresh!r}).count(Kind.IN).result(30)") == "(1, 1)"


def test_any_program_may_repeat_a_request_that_holds_a_class_of_its_own(programs, fresh):
    first, second = programs
    first.run(f"{KEEPERS}cluster.create_sandbox({fresh!r}, KeepingServer)")
    call = f"cluster.sandbox({fresh!r}).call('KeepingServer', Kind.{{}}, request_id='a').name"
    for program in programs:
        program.run(LEDGER)
        assert [program(call.format("IN")) for _ in range(3)] == ["'IN'"] * 3
    with pytest.raises(AssertionError, match="RequestIdTaken"):
        second(call.format("OUT"))


def test_a_traceback_names_the_file_and_the_line(programs):
    program = programs[0]
    (program.folder / "prices.py").write_text("class Prices:\n    def mean(self):\n        return 1 / 0\n")
    notes = program("cluster.actor(import_again('prices').Prices).mean().exception(30).__notes__")
    assert f'{program.folder / "prices.py"}", line 3' in notes


def test_a_reload_converts_objects_that_only_messages_have_brought(programs, fresh):
    first, second = programs
    first.run(
        f"{KEEPERS}{LEDGER}cluster.actor(Keeper, name={fresh!r}).keep(Kind.IN).result(30)\n"
        f"cluster.create_sandbox('{fresh}-server', KeepingServer).call('KeepingServer', Kind.IN)"
    )
    second.run(
        f"{KEEPERS}{LEDGER.replace('1, 2', '5, 6')}cluster.sandbox({fresh!r}).reload(Keeper)\n"
        f"server = cluster.sandbox('{fresh}-server'); server.reload(KeepingServer)"
    )
    assert second(f"cluster.actor({fresh!r}).kept is server.call('KeepingServer', None) is Kind.IN") == "True"
