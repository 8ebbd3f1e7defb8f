"""What the dashboard is told about a collection, on a simulated cluster."""

from contextlib import nullcontext

import pytest

pytest.importorskip("anywidget")

import superlearner as sl
from superlearner.testing import VirtualCluster
from superlearner.views import Dashboard
from superlearner.views.controls.access import Access
from superlearner.views.controls.actions import Selection, actions
from superlearner.views.controls.entities import MAX_KEYS, CollectionDetails
from superlearner.views.stage.layout import stage, text
from tests.support.cluster.entities import ANN, DISTANT, SHARDS, Cart
from tests.support.views.panel_kit import ask


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.fixture
def carts(cluster):
    return cluster.actors(Cart, name="carts", shards=SHARDS)


@pytest.fixture
def dashboard(cluster, carts):
    with Dashboard(cluster) as dashboard:
        yield dashboard


def tab(dashboard, **fields):
    return ask(dashboard, "details", key="carts-0-of-2", tab="Entities", **{"expand": []} | fields)


def test_a_card_has_the_number_of_entities(cluster, dashboard, carts):
    carts[ANN].add("tea").result()
    cluster.sleep(3)
    processes = stage(cluster.live_snapshot.snapshot)["processes"]
    assert [row["value"] for row in processes.values() if "value" in row] == ["1 entity", "0 entities"]


def test_any_shard_lists_the_first_keys_of_the_whole_collection(dashboard, carts):
    for call in [carts[key].add("tea") for key in ["1", *range(MAX_KEYS)]]:
        call.result()
    listed = tab(dashboard)["keys"]
    assert listed["keys"][:4] == ["0", "1", '"1"', "10"]
    assert (
        listed["summary"] == f"carts has {MAX_KEYS + 1} entities in 2 shards. These are the first {MAX_KEYS}."
    )
    assert tab(dashboard, typed="29")["keys"]["keys"] == ["29"]


def test_an_entity_of_another_shard_is_read_called_and_deleted(cluster, dashboard, carts):
    address = {"collection": "carts", "entity": DISTANT}
    carts[DISTANT].add_later(60, "jam").result()
    carts[DISTANT].run(lambda _: sl.call_later(0, sl.collection()[ANN].add_if_open, "gift")).result()
    carts[ANN].run(lambda cart: sl.call_later(0, cart.add_if_open, "its own")).result()
    cluster.sleep(3)
    sent = ask(dashboard, "send", **address, method="add", text="'tea'")
    assert sent["python"] == f"cluster.actors('carts')[{DISTANT!r}].add('tea').result()"

    shown = tab(dashboard, entity=DISTANT, expand=["items"])["entity"]
    assert shown["shard"] == "carts-1-of-2"
    assert "'tea'" in [row["text"] for row in shown["process"]["state"]]
    assert [timer["what"] for timer in shown["process"]["timers"]] == ["add('jam')"]
    assert "add(item)" in [method["signature"] for method in shown["process"]["methods"]]
    assert [(call["holder"], call["call"]) for call in shown["failed"]["calls"]] == [
        ("carts-0-of-2", f"carts[{ANN!r}].add_if_open('gift')")
    ]

    ask(dashboard, "delete", **address)
    assert "There is no entity" in tab(dashboard, entity=DISTANT)["entity"]["unavailable"]
    assert not ask(dashboard, "send", **address, method="add", text="'tea'")["ok"]
    assert not carts.exists(DISTANT)


class Reader(Access):
    def refusal(self, operation):
        return "You may only read."


@pytest.mark.usefixtures("dashboard")  # which keeps the snapshot current
@pytest.mark.parametrize("access", [Access(), Reader()], ids=["operator", "reader"])
def test_only_an_operator_sees_the_data_in_an_entity_its_timers_and_its_failed_calls(cluster, carts, access):
    secrets = ["in the state", "in a timer", "in a failed call", DISTANT]
    carts[ANN].add("in the state").result()
    carts[ANN].add_later(60, "in a timer").result()
    carts[ANN].run(
        lambda _: sl.call_later(0, sl.collection()[DISTANT].add_if_open, "in a failed call")
    ).result()
    cluster.sleep(3)
    shown = CollectionDetails(cluster, "carts", access, nullcontext).entity(ANN, ["items"])
    assert len(shown["failed"]["calls"]) == 1
    assert [one for one in secrets if f"'{one}'" in str(shown)] == ([] if type(access) is Reader else secrets)


def test_destroying_a_shard_warns_and_then_is_a_problem(cluster, dashboard):
    chosen = Selection(sandbox=cluster.sandbox("carts-1-of-2").info())
    (destroy,) = (action for action in actions(chosen, []) if action.name == "destroy")
    assert "breaks the collection carts" in destroy.title

    cluster.destroy_sandbox("carts-1-of-2")
    cluster.sleep(10)
    state = stage(cluster.live_snapshot.snapshot)
    assert text(state).startswith("The shard carts-1-of-2 is missing from its collection.")
    assert len(state["problems"]) == 1

    cluster.actors(Cart, name="carts", if_exists="replace")
    cluster.sleep(10)
    assert text(stage(cluster.live_snapshot.snapshot)).startswith("All is well")


def test_a_key_is_found_before_its_quote_is_closed(dashboard, carts):
    for key in ("1", "'tis"):
        carts[key].add("tea").result()
    assert tab(dashboard, typed='"1')["keys"]["keys"] == ['"1"']
    assert tab(dashboard, typed="'t")["keys"]["keys"] == ["'tis"]
    assert "type only its beginning" in tab(dashboard, entity="2")["entity"]["unavailable"]


def test_nothing_advises_a_retry_once_no_failed_call_is_left(cluster, dashboard, carts):
    carts[ANN].run(lambda cart: sl.call_later(0, cart.add_if_open, "gift")).result()
    cluster.sleep(3)
    headline = text(stage(cluster.live_snapshot.snapshot))
    assert "holds 1 failed call. Retry or discard each." in headline
    assert "failed_calls()" not in headline
    assert [alert["tab"] for alert in stage(cluster.live_snapshot.snapshot)["alerts"]] == ["Failed calls"]
    assert "Retry or discard" in str(cluster.status())

    carts[ANN].add("open").result()
    cluster.failed_calls().retry()
    cluster.sleep(3)
    assert "failed call" not in str(cluster.status())
    repaired = stage(cluster.live_snapshot.snapshot)
    assert (repaired["alerts"], repaired["problems"], repaired["glance"]["tone"]) == ([], [], "well")


def test_a_key_is_found_with_spaces_around_it(dashboard, carts):
    for key in (ANN, "padded "):
        carts[key].add("tea").result()
    assert tab(dashboard, entity=f" {ANN} ")["entity"]["process"]["name"] == f"carts[{ANN!r}]"
    assert tab(dashboard, typed=" padded")["keys"]["keys"] == ['"padded "']
    found = [ask(dashboard, "find", text=text)["entities"] for text in (f"{ANN} ", '"padded "', "nobody", "")]
    assert [[link["key"] for link in links] for links in found] == [[ANN], ['"padded "'], [], []]


def test_an_entity_whose_first_call_has_failed_is_found_created_and_repaired(cluster, dashboard, carts):
    carts[ANN].run(lambda _: sl.call_later(0, sl.collection()["new"].add_if_open, "gift")).result()
    cluster.sleep(3)
    assert [link["name"] for link in ask(dashboard, "find", text="new")["entities"]] == ["carts['new']"]
    shown = tab(dashboard, entity="new")["entity"]
    (call,) = shown["failed"]["calls"]
    assert [link["key"] for link in call["entities"]] == ["new", ANN]
    assert "add(item)" in [method["signature"] for method in shown["methods"]]

    send = {"collection": "carts", "entity": "new", "method": "add", "text": "'open'"}
    assert not ask(dashboard, "send", **send)["ok"]
    assert ask(dashboard, "send", **send, create=True)["ok"]
    ask(dashboard, "settle", sandbox=call["holder"], call=call["id"], retry=True)
    cluster.wait_for_deliveries()
    assert carts["new"].items == ["open", "gift"]
