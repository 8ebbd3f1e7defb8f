"""On the served dashboard, a double click acts once, and the page keeps its place, at 1366 by 650 pixels."""

import pytest

from tests.support.arsenal.examples_health import one_given_up
from tests.support.arsenal.examples_nodes import one_more
from tests.support.arsenal.examples_stored_calls import failed_calls
from tests.support.views import lab
from tests.support.views.clicks import click_twice, delivered_clicks

pytestmark = lab.marks()
READS_HEADLINE = True
expect = pytest.importorskip("playwright.sync_api").expect


@pytest.fixture
def page(server):
    with lab.browser_page(1366, 650, password=server.tokens["admin"]) as page:
        page.goto(f"{server.url}/dashboard")
        yield page


def named(page, name):
    return page.get_by_role("button", name=name, exact=True, disabled=False).first


def once(page, *names):
    for name in names:
        assert delivered_clicks(page, named(page, name)) == 1, name


def done(page, text):
    page.locator(".outcome, .advice", has_text=text).filter(has_text="… done").first.wait_for()


@pytest.mark.full
def test_failed_calls_are_settled_one_at_a_time_and_then_the_card_clears(page, world):
    holder = failed_calls(world, "plum", "pear", "fig", "lime", "date")[0].holder
    card, tab = page.locator(f"[data-thing='{holder}']"), page.get_by_role("tabpanel")
    expect(page.locator("h2")).to_contain_text("holds 5 failed calls. Retry or discard each.", timeout=60_000)
    page.locator("h2 button").click()
    named(page, "Retry all 5").wait_for()
    assert "failed_calls()" not in " ".join(page.locator("header, .details").all_inner_texts())
    assert tab.bounding_box()["height"] > 200
    # The last call is out of view, so its buttons have moved up as far as they can, but not over its name.
    name, buttons, error = page.evaluate(
        """['code', '.row', '.bad'].map(part =>
            document.querySelector(`.failed-calls li:last-child ${part}`).getBoundingClientRect().toJSON())"""
    )
    assert name["bottom"] <= buttons["top"] < error["top"]

    click_twice(page, named(page, f"Retry {holder}.charge('plum')"), named(page, "Retry all 4"))
    confirm = named(page, f"Yes, discard {holder}.charge('pear')")
    click_twice(page, named(page, f"Discard {holder}.charge('pear')"), confirm)
    click_twice(page, confirm, named(page, "Retry all 3"))
    click_twice(page, named(page, "Retry all 3"), tab.get_by_text("It holds no failed stored calls."))
    assert tab.get_by_role("status").inner_text().startswith("Retried 3 of the calls.")
    world.cluster.wait_for_deliveries(timeout=60)
    assert world.cluster.actor(holder).charged == ["plum", "fig", "lime", "date"]
    expect(card).not_to_contain_text("alert", timeout=60_000)


def test_every_action_acts_once(page, world):
    once(page, "Create…")
    page.get_by_label("Name").fill("twice")
    once(page, "Create", "Call")
    page.get_by_text("→ 1").wait_for()
    once(page, "Checkpoint")
    done(page, "Checkpointing twice")
    page.get_by_role("tab", name="Checkpoints").click()
    assert delivered_clicks(page, page.locator(".dated button").first) == 1
    once(page, "No", "Restart")
    done(page, "Restarting twice")
    assert (world.cluster.sandbox("twice").info().restarts, world.cluster.actor("twice").count) == (1, 1)
    once(page, "Kill")
    done(page, "Killing sandbox twice")
    once(page, "Destroy", "Yes, destroy twice")
    page.locator("[data-thing=twice]").wait_for(state="detached")

    for node in ("alpha", "beta"):
        world.cluster.chaos.delay(node, "gamma", 0.001)
    faults = page.locator(".active-faults li")
    expect(faults).to_have_count(2)
    assert delivered_clicks(page, named(page, "Revert")) == 1
    expect(faults).to_have_count(1)
    once(page, "Heal")
    expect(faults).to_have_count(0)


@pytest.mark.full
def test_the_buttons_of_a_process_a_node_and_an_alert_act_once(page, world):
    node = one_more(world)["name"]
    sandbox = world.stored
    page.locator(f"[data-thing='{sandbox.id}']").click()
    once(page, "Migrate…", "to beta")
    done(page, f"Migrating {sandbox.id}")
    assert sandbox.info().node == "beta"

    page.get_by_role("tab", name="Processes").click()
    page.locator(".process-tree").get_by_role("button", name="Counter", exact=True).click()
    named(page, "Suspend").wait_for()
    once(page, "Kill", "Yes, kill Counter")
    done(page, "Killing process Counter")

    page.locator(f"[data-thing='@{node}']").click()
    named(page, "Drain").wait_for()
    once(page, "Kill", "No", "Drain", f"Yes, drain {node}")
    done(page, f"Draining node {node}")

    alert = one_given_up(world)["id"]
    page.locator(f"[data-thing='{world.stored.id}']").click()
    row = page.locator(f".problems [data-key='{alert}']")
    assert delivered_clicks(page, row.get_by_role("button", name="Acknowledge")) == 1
    row.get_by_text("acknowledged by").wait_for()


@pytest.mark.full
def test_a_past_event_stays_in_view_and_nothing_covers_it(page, world):
    lines = page.locator(".log li")
    lines.first.wait_for()
    for _ in range(15):
        world.cluster.chaos.delay("alpha", "beta", 0.001).revert()
    last = world.sandbox().id
    lines.filter(has_text=last).first.wait_for()
    number = lines.nth(-20).get_attribute("data-n")
    event = page.locator(f".log li[data-n='{number}']")
    event.get_by_role("button").click()
    expect(lines.last).to_have_attribute("data-n", number)
    expect(event).to_be_in_viewport(ratio=0.9)

    page.locator("[data-thing='@alpha']").click()
    for width in (1366, 1200, 900):
        page.set_viewport_size({"width": width, "height": 650})
        assert page.locator(".transport").evaluate("row => row.scrollWidth <= row.clientWidth"), width
