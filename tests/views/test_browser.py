"""The dashboard end to end, with a real JupyterLab, cluster and browser.

Skipped without Chromium, except in CI, where a missing browser is a failure.
"""

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full]

STEP = 30_000


@pytest.fixture
def cluster():
    """The shared local cluster, which the notebook finds by its connection file."""
    import superlearner as sl
    from superlearner.cluster.local.launch import start_daemon, stop_daemon

    connection = start_daemon(["alpha", "beta", "gamma"], detached=True)
    cluster = sl.connect()
    try:
        yield cluster
    finally:
        cluster.close()
        stop_daemon(connection)


@pytest.fixture
def page(cluster, tmp_path):
    """A notebook with a dashboard, opened and run in Lab."""
    lab.write_notebook(tmp_path / "dashboard.ipynb", "import superlearner as sl", "sl.connect()")
    with lab.jupyterlab(tmp_path) as url, lab.browser_page() as page:
        page.set_default_timeout(STEP)
        lab.open_notebook(page, url, "dashboard.ipynb")
        lab.run_all(page)
        page.locator(".sl-stage").scroll_into_view_if_needed()
        yield page
        picture(page, "last")


def picture(page, name: str) -> None:
    """Save a screenshot for inspection in the folder named by SUPERLEARNER_SCREENSHOTS."""
    folder = os.environ.get("SUPERLEARNER_SCREENSHOTS")
    if folder:
        page.screenshot(path=str(Path(folder) / f"{name}.png"))


def create_shop(page) -> None:
    page.locator("[data-action=create]").click()
    page.get_by_label("Application").select_option("your own…")
    page.get_by_label("Import path").fill("superlearner.cli.demo_app:shop")
    page.get_by_role("button", name="Create", exact=True).click()


def thing(key: str) -> str:
    return f".sl-stage [data-thing='{key}']"


def headline(page, text: str) -> None:
    page.locator(".sl-stage h2", has_text=text).wait_for()


def act(page, key: str, name: str) -> None:
    """Choose something on the stage, and press one of its buttons."""
    page.locator(thing(key)).press("Enter")
    page.click(f".sl-stage .actions [data-action={name}]")


def wait_for_other_pid(page, selector: str, before: str) -> None:
    """Wait until something runs there that is not `before`."""
    page.wait_for_function(
        "([s, old]) => { const e = document.querySelector(s); return e?.dataset.pid && e.dataset.pid !== old }",
        arg=[selector, before],
    )


@contextmanager
def killed_scheduler(cluster):
    """Kill the scheduler, and look at the page while there is none."""
    with ThreadPoolExecutor(1) as pool:
        killed = pool.submit(cluster.chaos.kill_scheduler)
        yield
        killed.result()


def create_starts_a_sandbox_whose_tree_appears(page, cluster):
    headline(page, "All is well.")
    for name in ("alpha", "beta", "gamma"):
        page.locator(f"{thing('@' + name)}[data-status=up]").wait_for()
    assert page.locator(".sl-stage .origin").inner_text() == "real"
    create_shop(page)
    page.locator(f"{thing('shop/counter')}[data-status=up]").wait_for()
    picture(page, "1-created")
    assert cluster.sandbox("shop").call("counter", "increment") == 1


def a_killed_process_is_seen_dead_and_comes_back_with_another_pid(page):
    before = page.locator(thing("shop/counter")).get_attribute("data-pid")
    act(page, "shop/counter", "kill_process")
    page.get_by_role("button", name="Yes, kill counter").click()
    page.locator(f"{thing('shop/counter')}[data-status=died]").wait_for()
    picture(page, "2-process-died")
    wait_for_other_pid(page, thing("shop/counter"), before)
    page.locator(".sl-stage .log", has_text="counter died (killed, from outside)").wait_for()


def the_keyboard_moves_over_the_stage_and_leaves_labs_cells_alone(page):
    active = "[...document.querySelectorAll('.jp-Cell')].findIndex(e => e.matches('.jp-mod-active'))"
    page.locator(thing("shop/counter")).focus()
    cell, cells = page.evaluate(active), page.locator(".jp-Cell").count()
    page.keyboard.press("ArrowDown")
    page.keyboard.press("x")  # in Lab's command mode this would cut the cell
    page.locator(f"{thing('shop/greeter')}[aria-pressed=true]").wait_for()
    page.keyboard.press("ArrowUp")
    page.keyboard.press("Enter")
    page.locator(".sl-stage .actions [data-action=kill_process]").wait_for()
    page.wait_for_function("document.activeElement.matches('.details')")
    page.keyboard.press("Escape")
    page.locator(".sl-stage .actions").wait_for(state="hidden")
    assert (page.evaluate(active), page.locator(".jp-Cell").count()) == (cell, cells)


def killing_a_node_asks_first_and_the_sandbox_lives_on_elsewhere(page, cluster):
    home = cluster.sandbox("shop").info().node
    act(page, f"@{home}", "kill_node")
    page.locator(".sl-stage .sure", has_text=f"Yes, kill {home}").wait_for()
    assert cluster.sandbox("shop").info().node == home  # the first click only asks for confirmation
    page.click(".sl-stage .sure")
    headline(page, f"{home} is lost")
    picture(page, "3-node-lost")
    page.locator(f"{thing('shop')}[data-status=running]").wait_for()
    page.locator(f"{thing('@' + home)}[data-status=up]").wait_for()
    assert cluster.sandbox("shop").info().node != home


def the_past_can_be_seen_and_live_returns(page):
    page.locator(".sl-stage .time").focus()
    for _ in range(20):
        page.keyboard.press("ArrowLeft")
        if page.locator(f"{thing('shop/counter')}[data-status=died]").count():
            break
    headline(page, "counter in shop died.")
    picture(page, "4-past")
    assert page.locator(".sl-stage [data-action]").count() == 0  # nothing acts on the past
    page.click(".sl-stage .live")
    headline(page, "All is well again.")


def a_frozen_node_is_told_until_it_is_woken_by_the_button_beside_its_fault(page, cluster):
    home = cluster.sandbox("shop").info().node
    act(page, f"@{home}", "pause_node")
    page.get_by_role("button", name="until healed").click()
    page.get_by_role("button", name=f"Yes, freeze {home}").click()
    headline(page, f"{home} is frozen; shop will fail over in")
    picture(page, "5-frozen")
    headline(page, f"{home} is frozen; shop is now running on")
    page.locator(".sl-stage .wrong [data-key^=node_failure]").get_by_role("button").click()
    page.locator(".sl-stage .wrong [data-key^=node_failure][data-known=true]").wait_for()
    page.locator(".sl-stage .wrong [data-key^=pause_node]").get_by_role("button", name="Revert").click()
    page.locator(f"{thing('@' + home)}[data-status=up]").wait_for()
    assert cluster.chaos.faults() == []


def the_stage_is_live_after_the_end_of_the_scheduler_and_after_a_reload(page, cluster):
    with killed_scheduler(cluster):
        page.locator(".sl-stage.past").wait_for()
    page.locator(".sl-stage:not(.past)").wait_for()
    page.evaluate("jupyterapp.commands.execute('docmanager:save')")
    page.goto(page.url)
    page.locator(f"{thing('@alpha')}[data-status=up]").wait_for()
    cluster.create_sandbox("from-outside", "superlearner.views.controls.sample_app:Counter")
    page.locator(f"{thing('from-outside')}[data-status=running]").wait_for()
    picture(page, "6-reloaded")


def after_a_restart_of_the_kernel_the_picture_says_that_it_is_old(page):
    page.evaluate("jupyterapp.shell.currentWidget.sessionContext.session.kernel.restart()")
    headline(page, "The kernel has stopped.")
    assert page.locator(".sl-stage .clock").inner_text() == "last known"
    page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")  # triggers a heartbeat
    picture(page, "7-restarted")


def test_a_learner_can_see_a_cluster_break_it_and_watch_it_recover(page, cluster):
    """One scenario: each step depends on the previous one."""
    errors = []
    page.on("pageerror", errors.append)
    create_starts_a_sandbox_whose_tree_appears(page, cluster)
    a_killed_process_is_seen_dead_and_comes_back_with_another_pid(page)
    the_keyboard_moves_over_the_stage_and_leaves_labs_cells_alone(page)
    killing_a_node_asks_first_and_the_sandbox_lives_on_elsewhere(page, cluster)
    the_past_can_be_seen_and_live_returns(page)
    a_frozen_node_is_told_until_it_is_woken_by_the_button_beside_its_fault(page, cluster)
    the_stage_is_live_after_the_end_of_the_scheduler_and_after_a_reload(page, cluster)
    after_a_restart_of_the_kernel_the_picture_says_that_it_is_old(page)
    assert errors == []


def test_buttons_work_while_a_cell_runs(cluster, tmp_path):
    end = tmp_path / "end"
    os.mkfifo(end)
    lab.write_notebook(
        tmp_path / "busy.ipynb",
        "import superlearner as sl\nsl.connect(sl.connect().get_client())",
        f"open({str(end)!r}).read()",
    )
    with lab.jupyterlab(tmp_path) as url, lab.browser_page() as page:
        page.set_default_timeout(STEP)
        lab.open_notebook(page, url, "busy.ipynb")
        lab.start_all(page)
        with end.open("w"):  # opens when the last cell reads, and ends it
            create_shop(page)
            page.locator(f"{thing('shop/counter')}[data-status=up]").wait_for()
            assert cluster.sandbox("shop").call("counter", "increment") == 1
            act(page, "shop", "destroy")
            page.click(".sl-stage .sure")
            page.locator(f"{thing('shop')}").wait_for(state="detached")
            assert cluster.sandboxes() == []
            assert page.locator(".jp-InputPrompt", has_text="[*]").count() == 1


def test_one_click_opens_the_dashboard_in_a_tab_of_its_own(cluster, tmp_path):
    """From a notebook, whose kernel it does not need, and from the launcher; it is there again after a reload."""
    lab.write_notebook(tmp_path / "lesson.ipynb", "")
    with lab.jupyterlab(tmp_path) as url, lab.browser_page() as page:
        page.set_default_timeout(STEP)
        lab.open_notebook(page, url, "lesson.ipynb")
        page.locator(".jp-NotebookPanel-toolbar").get_by_role("button", name="Cluster").click()
        tab = page.frame_locator("iframe")
        create_shop(tab)
        tab.locator("[data-thing='shop/counter'][data-status=up]").wait_for()
        tab.get_by_label("Message").fill("'increment'")
        page.keyboard.press("Enter")
        tab.get_by_text("→ 1").wait_for()
        picture(page, "tab")
        page.evaluate("jupyterapp.commands.execute('launcher:create')")
        page.locator(".jp-LauncherCard", has_text="Cluster").click()
        tab.locator("h2", has_text="All is well.").wait_for()
        assert page.locator("iframe").count() == 1
        with killed_scheduler(cluster):
            tab.locator("h2", has_text="Reconnecting").wait_for()
        tab.locator("h2", has_text="The scheduler restarted; everything is running again").wait_for()
        page.wait_for_function("jupyterapp.restored.then(() => true)")
        page.goto(f"{url}/lab")
        tab.locator("[data-thing='shop/counter'][data-status=up]").wait_for()
