"""An operator finds, repairs and deletes one entity on the served dashboard, in a real browser.

Skipped without Chromium, except in CI, where a missing browser is a failure.
"""

import time

import pytest

import superlearner as sl
from tests.support.cluster.entities import ANN, DISTANT, SHARDS, Cart
from tests.support.views import accessibility, lab
from tests.support.views.clicks import click_twice

pytestmark = lab.marks()
READS_HEADLINE = True

ODD = "<img src=x> Zoë/a  b"


@pytest.fixture
def carts(cluster):
    carts = cluster.actors(Cart, name="carts", shards=SHARDS)
    yield carts
    carts.destroy()


def test_an_entity_is_found_repaired_and_deleted(server, cluster, carts):
    carts[7].add("integer").result()
    carts["7"].add("string").result()
    carts[ODD].run(lambda _: sl.call_later(0, sl.collection()[ODD].add_if_open, "gift")).result()

    with lab.browser_page(1366, 650, password=server.tokens["operate"]) as page:
        page.goto(f"{server.url}/dashboard")
        page.locator("[data-thing='carts-0-of-2']", has_text="entit").press("Enter")
        panel = page.locator(".details")
        field = panel.get_by_label("Key in carts")
        entity = panel.locator(".entity")
        panel.get_by_text("carts has 3 entities in 2 shards.").wait_for()

        # With the keyboard alone, from the list.
        field.press_sequentially("<im")
        panel.get_by_text("1 key of carts with this prefix.").wait_for()
        for key in ("Tab", "Tab", "Tab", "Enter"):  # past Open and the tab's panel
            page.keyboard.press(key)
        entity.get_by_text("ValueError: closed").first.wait_for()
        assert entity.locator("h4").first.text_content() == f"carts[{ODD!r}]"
        assert page.locator("img[src=x]").count() == 0
        assert accessibility.violations(page, ".details") == []
        arguments = panel.get_by_label("Arguments").last
        arguments.fill("'open'")
        arguments.press("Enter")
        panel.get_by_text("→ 1").wait_for()
        entity.get_by_role("button", name="Retry").press("Enter")
        entity.get_by_role("button", name="Retry").wait_for(state="hidden")
        entity.get_by_text("was sent again").wait_for()
        cluster.wait_for_deliveries()
        assert carts[ODD].items == ["open", "gift"]

        field.fill('"7"')
        field.press("Enter")
        entity.get_by_text("carts['7']").wait_for()
        arguments.fill("'tea'")
        click_twice(page, panel.get_by_role("button", name="Call"), panel.get_by_text("→ 2"))
        arguments.press("Enter")
        panel.get_by_text("→ 3").wait_for()

        field.fill("7")
        field.press("Enter")
        confirm = entity.get_by_role("button", name="Yes, delete")
        click_twice(page, entity.get_by_role("button", name="Delete"), confirm)
        assert carts[7].items == ["integer"]
        confirm.dblclick()
        entity.get_by_text("There is no entity carts[7]").wait_for()
        # A periodic read may notice the deletion before its reply has arrived.
        entity.get_by_role("status").first.get_by_text("It was deleted.", exact=True).wait_for()
    assert (carts.exists(7), carts["7"].items) == (False, ["string", "tea", "tea"])


@pytest.mark.full
def test_a_repair_survives_slips_of_the_hand(server, cluster, carts):
    carts[ODD].run(lambda cart: sl.call_later(0, cart.add_if_open, "gift")).result()

    with lab.browser_page(1366, 650, password=server.tokens["operate"]) as page:
        page.goto(f"{server.url}/dashboard")
        panel = page.locator(".details")
        page.locator("h2").get_by_role("button", name="holds 1 failed call").click()
        panel.get_by_role("tab", name="Failed calls", selected=True).wait_for()
        panel.get_by_role("tab", name="Entities").click()
        panel.get_by_role("button", name=ODD).click()
        panel.locator(".entity").get_by_role("button", name="Retry").press("Enter")
        panel.get_by_text("has failed again.").wait_for()

        devtools = page.context.new_cdp_session(page)
        began = time.time()

        def enter(seconds, *, held=False):
            """Press Enter with a time of its own, which does not depend on the machine's speed."""
            key = {"key": "Enter", "windowsVirtualKeyCode": 13, "text": "\r", "autoRepeat": held}
            devtools.send("Input.dispatchKeyEvent", {"type": "keyDown", "timestamp": began + seconds, **key})

        arguments = panel.get_by_label("Arguments").last
        arguments.fill("'tea'")
        enter(0)
        panel.get_by_text("→ 1").wait_for()
        enter(0.15)
        enter(1, held=True)
        panel.get_by_role("button", name="Call", exact=True, disabled=False).wait_for()
        assert carts[ODD].items == ["tea"]
        enter(2)
        panel.get_by_text("→ 2").wait_for()
    cluster.failed_calls(carts[ODD])[0].discard()


@pytest.mark.full
def test_a_new_key_is_found_created_and_still_open_after_a_reload(server, cluster, carts):
    carts[ANN].run(lambda _: sl.call_later(0, sl.collection()[DISTANT].add_if_open, "gift")).result()
    carts[ANN].add_later(600, "jam").result()

    with lab.browser_page(1366, 650, password=server.tokens["operate"]) as page:
        page.goto(f"{server.url}/dashboard")
        panel = page.locator(".details")
        entity = panel.locator(".entity")
        page.locator("h2", has_text="holds 1 failed call").wait_for()
        search = page.get_by_label("Find a sandbox")
        search.fill(f"{DISTANT} ")
        page.get_by_role("button", name=f"carts[{DISTANT!r}]").wait_for()
        search.press("Enter")
        panel.get_by_text("a call creates this entity").wait_for()
        assert panel.locator("h3").text_content().endswith("carts-1-of-2")
        assert accessibility.violations(page) == []
        panel.get_by_label("Arguments").last.fill("'open'")
        panel.get_by_role("button", name="Call", exact=True).click()
        panel.get_by_text("→ 1").wait_for()

        entity.get_by_role("button", name=f"carts[{ANN!r}]").click()  # the sender of the failed call
        entity.get_by_text("add('jam') in").wait_for()
        assert panel.locator("h3").text_content().endswith("carts-0-of-2")
        page.reload()
        entity.get_by_text("add('jam') in").wait_for()
        entity.get_by_role("button", name="Retry").click()
        page.locator("h2", has_text="All is well").wait_for()
    assert carts[DISTANT].items == ["open", "gift"]


@pytest.mark.full
def test_a_timer_that_hangs_is_skipped_and_a_reader_only_looks(server, cluster, carts):
    carts[ANN].run(lambda cart: sl.call_later(0, cart.run, lambda _: time.sleep(3600))).result()

    with lab.browser_page(1366, 650, password=server.tokens["operate"]) as page:
        page.goto(f"{server.url}/dashboard")
        page.locator("[data-thing='carts-0-of-2']").press("Enter")
        page.get_by_role("tab", name="State").click()
        page.locator(".stack", has_text="sleep").wait_for()
        page.get_by_role("button", name="Restart", exact=True).click()
        skip = page.get_by_role("button", name="Skip the call and restart")
        skip.wait_for()
        skip.click()
        page.locator("h2", has_text="holds 1 failed call").wait_for(timeout=60_000)

    with lab.browser_page(1366, 650, password=server.tokens["read"]) as page:
        page.goto(f"{server.url}/dashboard")
        page.locator("[data-thing='carts-0-of-2']").press("Enter")
        page.get_by_role("tab", name="Checkpoints").click()
        page.locator(".dated li").first.wait_for()
        page.locator(".problems", has_text="holds 1 failed call").wait_for()
        assert page.locator("[data-action], .dated button").count() == 0
        page.get_by_role("tab", name="Log").click()
        page.get_by_text("The log is hidden.").wait_for()
    cluster.failed_calls(carts[ANN])[0].discard()
