"""A recording of many actors shows who did what."""

import asyncio
import json
import random
import re
from contextlib import suppress
from dataclasses import replace

import pytest

import superlearner as sl
from superlearner.core.message_reports import MessageReport
from superlearner.core.redaction import for_reader
from superlearner.core.snapshot.rows import MEASURED
from superlearner.core.snapshot.saved_values import WATCH_SECONDS
from superlearner.examples.hall import Hall
from superlearner.sandbox.host.reports.state_reports import MAX_STATE, state_fields
from superlearner.testing import VirtualCluster
from superlearner.views import Recording
from superlearner.views.replay import folding, recording, storyboard
from superlearner.views.replay.saved import saved
from superlearner.views.replay.storyboard import Storyboard, opened_state, transcript, unfolded
from tests.support.views import lab
from tests.support.views.replay_invariant import assert_true_in_every_detail

NODES = ("alpha", "beta", "gamma")


class Replica:
    def __init__(self, backups=()):
        self.backups = backups
        self.data = {}

    async def put(self, key, value):
        self.data[key] = value
        for backup in self.backups:
            await backup.put(key, value)

    def get(self, key):
        return self.data[key]

    async def ask_briefly(self, other):
        with suppress(TimeoutError):
            await asyncio.wait_for(other.put("x", 1), 0.2)

    async def bounce(self, me, other):
        await asyncio.sleep(0.5)
        other.bounce(other, me)

    async def nap(self):
        await asyncio.sleep(1)

    def promise(self, other):
        sl.call_later(0, other.put, "x", 1)

    def remind(self, other):
        other.put("x", 1)


@pytest.fixture(scope="module")
def real():
    with sl.Cluster() as cluster:
        yield cluster


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.fixture(params=["cluster", pytest.param("real", marks=pytest.mark.slow)])
def either(request):
    return request.getfixturevalue(request.param)


def replica(cluster, name, *backups, **options):
    return cluster.actor(Replica, list(backups), name=name, if_exists="replace", **options)


def chain(cluster, length):
    below = []
    for number in range(length, 0, -1):
        below = [replica(cluster, f"p{number}", *below)]
    return below[0]


def view_of(run):
    return run._storyboard().view()


def arrivals(view, lane):
    marks = [mark for step in unfolded(view)["steps"] for mark in step["marks"]]
    arrows = [mark for mark in marks if mark["kind"] == "call" and mark["toward"] is None and not mark["bad"]]
    return [mark["label"] for mark in arrows if view["lanes"][mark["to"]] == lane]


def stage_at(view, words):
    index = max(index for index, step in enumerate(view["steps"]) if words in step["text"])
    return opened_state(view | {"opened": index})


def test_existing_numbered_actors_each_have_a_lane_and_all_their_calls(either):
    first = chain(either, 6)
    first.put("x", 1).result()
    replica(either, "bystander")
    with either.record() as run:
        first.put("x", 2).result()
    view = view_of(run)
    assert view["lanes"] == ["the client", "p1", "p2", "p3", "p4", "p5", "p6"]
    assert [arrivals(view, lane) for lane in view["lanes"][1:]] == [["put('x', 2)"]] * 6
    assert view["note"] == ""
    assert "bystander" not in repr(run.messages)


def test_a_report_that_overtakes_the_call_to_its_sender_still_adds_its_receiver(cluster):
    def sent(source, target):
        return MessageReport(
            "sent", 0.0, source, source_name=f"{source}/actor", target=f"{target}/actor", verb="cast"
        )

    async def report_early(run):
        run._add_message(sent("first", "second"))
        run._add_message(sent("stranger", "first"))

    first = replica(cluster, "first")
    replica(cluster, "second")
    replica(cluster, "stranger")
    with cluster.record() as run:
        cluster.run(report_early(run))
        first.put("x", 1).result()
    assert run._used == {"first", "second"}


@pytest.mark.slow
def test_the_end_of_a_block_waits_for_the_calls_that_nobody_awaits(cluster):
    first = replica(cluster, "first", node="alpha")
    second = replica(cluster, "second", chain(cluster, 2), node="beta")
    with cluster.chaos.delay("alpha", "beta", 0.2), cluster.record() as run:
        first.remind(second)
    assert arrivals(view_of(run), "p2") == ["put('x', 1)"]


@pytest.mark.slow
def test_only_a_declared_group_shares_a_lane(cluster):
    with cluster.record() as run:
        chain(cluster, 3).put("x", 1).result()
    assert Storyboard(run, groups={"backups": "p[23]"}).view()["lanes"] == ["the client", "p1", "backups"]


def test_an_actor_that_calls_itself_is_not_another_client(either):
    store = replica(either, "store")
    with either.record() as run:
        store.remind(store).result()
        store.get("x").result()
    assert "store calls store with put('x', 1)" in str(run)


@pytest.mark.slow
def test_tracing_expires_although_actors_keep_calling_each_other(cluster):
    ping = replica(cluster, "ping", node="alpha")
    pong = replica(cluster, "pong", node="beta")
    cluster.chaos.delay("alpha", "beta", 0.5)
    with cluster.record():
        ping.bounce(ping, pong).result()
    cluster.sleep(WATCH_SECONDS + 1)
    with Recording(cluster) as later:
        cluster.sleep(3)
    cluster.destroy_sandbox("ping")
    assert later.messages == []


def test_a_short_replay_folds_only_identical_repetitions(cluster):
    store = replica(cluster, "store")
    with cluster.record() as run:
        for amount in (10, 20, 30, 1000, 5):
            store.put("x", amount).result()
        for _ in range(5):
            store.get("x").result()
    assert [len(step.get("steps", ())) for step in view_of(run)["steps"]] == [0] * 6 + [4]
    assert run.transcript().count("get('x') and gets 5") == 5


def test_replies_that_only_look_alike_are_not_folded(cluster):
    store = replica(cluster, "store")
    store.put("x", list(range(10))).result()
    with cluster.record() as run:
        for _ in range(5):
            store.get("x").result()
        for number in range(5):
            store.put("y", number)
    assert str(run) == run.transcript()
    assert "That ends the call put('y', 3)." in str(run)


def test_a_second_recording_has_the_states_and_the_end_of_a_long_field(cluster):
    store = replica(cluster, "store")
    store.put("a", "long " * 300).result()
    for key in "bc":
        with cluster.record() as run:
            store.put(key, 1).result()
        value = stage_at(view_of(run), "put(")["processes"]["store/Replica"]["value"]
        assert value.startswith(f"last of data=('{key}', 1)")


def test_the_actors_of_a_killed_node_are_shown_but_not_traced(cluster):
    replica(cluster, "store", node="alpha")
    with cluster.record() as run:
        cluster.chaos.kill_node("alpha")
        cluster.sleep(2)
    assert "store restart" in str(run)
    assert run.messages == []


def long_run(cluster, calls):
    with cluster.record() as run:
        store = replica(cluster, "store")
        for number in range(calls):
            store.put("x", random.Random(number).randbytes(20).hex()).result()
            if number == calls // 2:
                store.get("missing").exception()
                cluster.chaos.kill_sandbox("store")
        store.put("x", "last").result()
        cluster.chaos.kill_sandbox("store")
        cluster.sleep(2)
    return run


def assert_keeps_what_matters(view):
    text = transcript(view)
    assert text.count("sent SIGKILL") == 2, text
    assert "KeyError('missing')" in text
    assert "'last'" in stage_at(view, "'last'")["processes"]["store/Replica"]["value"]
    assert len(view["steps"]) < 50


def omitted(view, noun):
    found = re.search(rf"([\d,]+) {noun}", view["note"])
    return int(found[1].replace(",", "")) if found else 0


@pytest.mark.slow
def test_a_long_replay_is_an_overview_and_drops_states_before_calls(cluster, monkeypatch):
    run = long_run(cluster, 300)
    whole = view_of(run)
    size = len(storyboard.packed(json.dumps(whole)))
    for limit, gaps in ((size, []), (size - 100, ["state"]), (size * 0.7, ["state", "call"])):
        monkeypatch.setattr(storyboard, "MAX_PACKED", limit)
        view = view_of(run)
        assert_keeps_what_matters(view)
        assert [noun for noun in ("state", "call") if omitted(view, noun)] == gaps
        assert len(arrivals(view, "store")) + omitted(view, "call") == len(arrivals(whole, "store")) == 302


@pytest.mark.slow
def test_a_full_recording_loses_its_middle(cluster, monkeypatch):
    monkeypatch.setattr(recording, "LIMIT", 100)
    monkeypatch.setattr(recording, "MAX_REPORTS", 200)
    run = long_run(cluster, 100)
    assert len(run.events) <= 100
    assert len(run.messages) <= 200
    view = view_of(run)
    assert_keeps_what_matters(view)
    assert len(arrivals(view, "store")) + omitted(view, "call") == 102


@pytest.mark.slow
@pytest.mark.full
def test_a_recording_adds_at_most_a_megabyte_to_a_notebook(cluster):
    widget = long_run(cluster, 7000).replay()
    assert_keeps_what_matters(widget.view)
    assert len(json.dumps([widget._repr_mimebundle_(), widget.get_state()], indent=1)) < 1_000_000
    widget.close()


def test_a_write_that_a_cut_holds_arrives_after_the_stale_read(either):
    with either.record() as run:
        backup = replica(either, "backup", node="gamma")
        primary = replica(either, "primary", backup, node="alpha")
        primary.put("x", "old").result()
        with either.chaos.cut("alpha", "gamma"):
            write = primary.put("x", "new")
            with pytest.raises(TimeoutError):
                write.result(0.5)
            assert backup.get("x").result() == "old"
        write.result()
    view = view_of(run)
    assert arrivals(view, "backup") == ["put('x', 'old')", "get('x')", "put('x', 'new')"]
    assert "primary calls backup with put('x', 'new'). A fault holds the call." in str(run)
    stale = stage_at(view, "get('x')")
    assert "primary" not in stale["callers"], "the client has timed out"
    assert stale["processes"]["primary/Replica"]["value"] == "data={'x': 'new'}, backups=[<backup>]"
    assert stale["processes"]["backup/Replica"]["value"] == "data={'x': 'old'}, backups=[]"


def test_a_call_that_is_still_held_at_the_end_has_no_arrow(cluster):
    asker = replica(cluster, "asker")
    frozen = replica(cluster, "frozen")
    with cluster.chaos.pause_sandbox("frozen"), cluster.record() as run:
        asker.ask_briefly(frozen).result()
    assert arrivals(view_of(run), "frozen") == []
    assert "asker stops waiting for frozen after 200 ms" in str(run)
    assert "The last steps of frozen may be missing" in str(run)


def test_a_cancelled_call_is_not_said_to_be_handled(cluster):
    store = replica(cluster, "store", max_concurrency=1)
    with cluster.record() as run:
        store.nap()
        write = store.put("x", 1)
        cluster.sleep(0.2)
        assert write.cancel()
    assert "The client cancels a call to store before it starts, so put('x', 1) never runs." in str(run)
    assert "CancelledError" not in str(run)


def test_an_exception_keeps_its_end(cluster):
    store = replica(cluster, "store")
    with cluster.record() as run:
        store.get("a long key " * 8 + "that is missing").exception()
    assert "that is missing')." in str(run)


@pytest.mark.slow
def test_an_overview_shows_a_held_call(cluster, monkeypatch):
    monkeypatch.setattr(folding, "MAX_CALLS", 10)
    store = replica(cluster, "store")
    frozen = replica(cluster, "frozen")
    with cluster.record() as run, cluster.chaos.pause_sandbox("frozen"):
        for number in range(24):
            store.put("x", number).result()
            if number == 12:
                frozen.put("y", 1)
    assert "folded steps" in str(run)
    assert "put('y', 1). A fault holds the call." in str(run)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("kills_node", [False, True])
def test_an_actor_acts_neither_after_its_kill_nor_before_its_one_restart(cluster, kills_node):
    store = replica(cluster, "store", node="alpha")
    with cluster.record() as run:
        store.put("x", "before").result()
        if kills_node:
            cluster.chaos.kill_node("alpha")
        else:
            cluster.chaos.kill_sandbox("store")
        cluster.sleep(2)
        store.put("x", "after").result()
    # As on a busy node, which is slow to carry out the kill and to report the restart.
    shifts = {"fault_injected": -0.5, "sandbox_restarted": 3}
    run.events = [replace(event, at=event.at + shifts.get(event.kind, 0)) for event in run.events]
    words = re.findall(r"put\('x', '\w+|sent SIGKILL|store started|store restart", str(run))
    assert words[:4] == ["put('x', 'before", "sent SIGKILL", "store restart", "put('x', 'after"], str(run)
    assert_true_in_every_detail(run._storyboard())


def test_a_stored_call_is_one_arrow_and_its_repetition_a_duplicate(cluster):
    shop = replica(cluster, "shop", durable=True, node="alpha")
    ledger = replica(cluster, "ledger", durable=True, node="beta")
    with cluster.record() as run:
        with cluster.chaos.pause_sandbox("ledger"):
            shop.promise(ledger).result()
            cluster.sleep(0.2)
            cluster.chaos.kill_sandbox("shop")
            cluster.sleep(1)
        cluster.wait_for_deliveries(10)
    marks = [mark for step in view_of(run)["steps"] for mark in step["marks"]]
    assert [mark["note"] for mark in marks if mark["kind"] == "cast"] == [
        "held",
        "stored call",
        "duplicate",
    ], run
    assert sum(mark["kind"] == "reply" for mark in marks) == 1, "only the client waits"


def test_the_requests_of_the_recorder_do_not_count_as_dropped(cluster):
    replica(cluster, "store").put("x", 1).result()
    cluster.destroy_sandbox("store")
    with cluster.record():
        replica(cluster, "store").put("x", 1).result()
        cluster.sleep(3)
    assert "messages_dropped" not in {event.kind for event in cluster.events()}


def test_a_card_leads_with_what_changed_and_a_reader_sees_none_of_it(cluster):
    pushed = []
    cluster.subscribe(pushed.append, MEASURED)
    store = replica(cluster, "store")
    store.put("a", "long " * 40).result()
    with cluster.record() as run:
        store.put("x", [{"deep": ("hunter2",)}]).result()
    row = stage_at(view_of(run), "put(")["processes"]["store/Replica"]
    assert row["value"] == "data={…, 'x': [{'deep': ('hunter2',)}]}, backups=[]"
    assert "long " * 40 in row["fields"][0]
    assert "hunter2" not in repr([(event.detail, event.rows) for event in for_reader(pushed)])
    assert "hunter2" not in repr([cluster.snapshot().tree_rows["store"], cluster.events()])


def test_reading_a_state_is_bounded_and_runs_none_of_its_code():
    ran = []

    class Spy:
        __repr__ = __len__ = __iter__ = __getattr__ = lambda *_: ran.append(1)

    wide = [[[[0] * 1000] * 1000] * 1000] * 1000
    _, fields = state_fields({"wide": wide, "text": "x" * 5000, "spy": Spy(), "small": 7})
    assert fields[-2:] == [("'spy': ", "Spy"), ("'small': ", "7")]
    assert 0.9 * MAX_STATE < len("".join(map("".join, fields))) <= MAX_STATE
    assert not ran


@pytest.mark.slow
def test_tasks_are_named_and_only_those_of_the_block_are_traced(real):
    import dask

    def book(number, store, hall=None):
        if hall is not None:
            sl.connect().sandbox(hall).call("Hall", "buy")
        store.put(number, 1).result()

    store = replica(real, "booked", replica(real, "copy"))
    unrelated = replica(real, "unrelated")
    hall = real.create_sandbox("hall", Hall).id
    with real.get_client() as client:
        with real.record():
            lazy = dask.delayed(book)(0, unrelated)
        with real.record() as run:
            client.gather([client.submit(book, n, store, hall, key=f"book-{n}") for n in range(6)])
        with Recording(real) as later:
            client.compute(lazy, optimize_graph=False).result()
            real.sandbox("unrelated").checkpoint()
    for number in range(6):
        assert f"Task book-{number} calls booked with put({number}, 1)" in str(run)
        assert f"Task book-{number} calls Hall with 'buy'" in str(run)
        assert f"booked calls copy with put({number}, 1)" in str(run)
    assert "nother client" not in str(run)
    assert "unrelated" not in repr(later.messages)


@pytest.mark.slow
def test_a_rerun_of_a_task_and_its_held_call_are_named(real):
    def fail(store):
        store.put("x", 1).result()
        store.get("missing").result()

    def ask_briefly(store):
        with suppress(TimeoutError):
            store.put("y", 1).result(2)

    store = replica(real, "store", node="alpha")
    with real.get_client() as client, real.record() as run:
        client.submit(fail, store, key="fail", retries=1, workers="beta").exception()
        with real.chaos.cut("alpha", "beta"):
            client.submit(ask_briefly, store, key="ask", workers="beta").result()
    assert re.findall(r"Dask runs task (\w+) again", str(run)) == ["fail"]
    assert "Task ask calls store with put('y', 1). A fault holds the call." in str(run)


class Relay:
    """Logs each call that it gets or makes to a file, which survives a kill."""

    def __init__(self, path):
        self._path = path
        self._log("boot")

    def __setstate__(self, state):
        self.__init__(state["_path"])

    def _log(self, *entry):
        with self._path.open("a", encoding="utf-8") as log:
            print(*entry, file=log)

    async def hop(self, number, onward):
        self._log("got", number)
        for peer, child, rest, waits in onward:
            self._log("sent", child)
            reply = peer.hop(child, rest)
            reply.add_done_callback(lambda done: done.exception())
            if waits:
                with suppress(TimeoutError, sl.SuperlearnerError):
                    await asyncio.wait_for(reply, 0.3)


def run_random_program(cluster, rng, actors):
    """Return the names of the actors that were killed."""
    numbers = iter(range(10_000))
    killed = set()

    def plan(sender, depth):
        peers = rng.choices([name for name in actors if name != sender], k=rng.randint(0, depth))
        return [(actors[name], next(numbers), plan(name, depth - 1), rng.random() < 0.5) for name in peers]

    for _ in range(10):
        name = rng.choice(list(actors))
        actors[name].hop(next(numbers), plan(name, 3)).add_done_callback(lambda done: done.exception())
        cluster.sleep(rng.choice([0, 0.003, 0.01, 0.2]))
        match rng.randrange(8):
            case 0 if name not in killed:
                killed.add(name)
                cluster.chaos.kill_sandbox(name)
            case 1:
                cluster.chaos.cut(*rng.sample(NODES, 2), one_way=rng.random() < 0.3)
            case 2:
                cluster.chaos.heal()
    cluster.chaos.heal()
    cluster.sleep(8)
    return killed


@pytest.mark.slow
@pytest.mark.full_after(4)
@pytest.mark.parametrize("seed", range(60))
def test_the_unfolded_replay_has_the_calls_that_the_actors_logged(seed, tmp_path):
    rng = random.Random(seed)
    names = [f"p{number}" for number in range(rng.randint(2, 12))]
    with VirtualCluster(seed=seed) as cluster:
        actors = {
            name: cluster.actor(Relay, tmp_path / name, name=name, max_concurrency=100, durable=False)
            for name in names
        }
        with cluster.record() as run:
            killed = run_random_program(cluster, rng, actors)
    view = unfolded(view_of(run))
    calls = [mark for step in view["steps"] for mark in step["marks"] if mark["kind"] == "call"]
    assert "another client" not in view["lanes"]
    for name in names:
        _, *lives = (tmp_path / name).read_text("utf-8").split("boot")
        assert len(lives) == 1 + (name in killed)
        sent = {mark["call"]: mark["label"] for mark in calls if view["lanes"][mark["lane"]] == name}
        for verb, labels in (("got", arrivals(view, name)), ("sent", sent.values())):
            *before, logged = (re.findall(rf"{verb} (\d+)", life) for life in lives)
            drawn = [re.match(r"hop\((\d+)", label)[1] for label in labels]
            if before:  # the reports of its last call before the kill may be lost
                kept = max(0, len(before[0]) - 3, len(drawn) - len(logged))
                logged = before[0][:kept] + logged
            assert drawn == logged, run.transcript()


@pytest.mark.full
@pytest.mark.browser
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_the_viewer_unfolds_searches_and_scrolls(cluster):
    if lab.chromium() is None:
        pytest.skip("needs Chromium")
    from playwright.sync_api import expect

    first = chain(cluster, 12)
    with cluster.record() as run:
        for number in range(15):
            first.put(f"key {number}", number).result()
        replica(cluster, "far").put("x", 1).result()
    with lab.browser_page(1366, 1200) as page:
        page.set_content(saved(view_of(run)))
        position = page.locator(".position")
        page.locator(".step.fold").dispatch_event("click")
        page.get_by_role("button", name="Unfold").click()
        expect(position).to_contain_text("Step 7 of 347")
        page.keyboard.press("Enter")
        expect(position).to_contain_text("Step 7 of 13")

        page.get_by_role("button", name="Find").click()
        page.keyboard.type("key 13")
        expect(position).to_contain_text("Match 1 of 12")
        page.get_by_label("Participant").select_option("p12")
        expect(page.locator(".lanes span")).to_have_text(["p11", "p12"])
        page.set_viewport_size({"width": 1366, "height": 650})
        page.get_by_role("button", name="Show all").click()
        expect(page.locator(".sentence")).to_contain_text("p11 calls p12 with put('key 13', 13)")
        expect(page.locator(".step.current")).to_be_in_viewport(ratio=0.9)
        expect(page.locator(".lanes").get_by_text("p12")).to_be_in_viewport()

        expect(page.locator(".sl-replay .nodes[role=group]")).to_have_attribute("tabindex", "0")  # it scrolls
        card = page.locator("[data-thing=p12]")
        card.locator("summary").click()
        expect(card.locator(".field.changed")).to_contain_text("'key 0': 0")
        expect(card.get_by_text("backups=[]", exact=True)).to_be_visible()

        page.get_by_role("button", name="Next").press("End")
        for name in ("the client", "far"):
            expect(page.locator(".lanes").get_by_text(name)).to_be_in_viewport(ratio=0.9)
        expect(page.locator(".sl-replay")).to_be_in_viewport(ratio=1)
        page.get_by_role("button", name="Text").click()
        expect(page.locator(".transcript li").last).to_be_in_viewport()
