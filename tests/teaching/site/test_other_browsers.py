"""The site in Firefox and WebKit."""

import pytest

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.site.build import build_site
from tests.support.teaching.sites import shared_site
from tests.support.views.lab import ROOT
from tests.support.views.static import served
from tests.support.views.webdriver import ENTER, browser_session, poll

pytestmark = [pytest.mark.full, pytest.mark.slow, pytest.mark.timeout(900)]

PUZZLES, RAFT = (find_lesson(name, ROOT / "lessons") for name in ("break_it", "21"))
#: The frame grows only after the puzzle is drawn, and until then a click can miss.
FITS = "return document.querySelector('.sl-debugger').getBoundingClientRect().bottom <= innerHeight"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    pytest.importorskip("jupyterlite_pyodide_kernel")
    folder = shared_site(
        tmp_path_factory, "browsers", lambda new: build_site(new, [PUZZLES, RAFT], record=False)
    )
    with served(folder) as running:
        yield f"127.0.0.1:{running.server_port}"


@pytest.fixture(scope="module", params=["firefox", "webkit"])
def browser(request, server, tmp_path_factory):
    with browser_session(request.param, server, tmp_path_factory.mktemp("home")) as session:
        yield session


def test_a_puzzle_is_won_and_the_landing_page_counts_it(browser, server):
    browser.send("/url", url=f"http://{server}/read/break_it-retry.html")
    browser.find(".player.ready")
    browser.send("/frame", id=0)
    for step, name in enumerate(PUZZLES.questions()["retry"].solution):
        browser.find(".sl-debugger:not([aria-busy]) .position", f"Step {step} of {step}")
        poll(lambda: browser.run(FITS), "The whole puzzle")
        button = browser.find("button", name)
        if step == 1:
            browser.send(f"{button}/value", text=ENTER)
        else:
            browser.send(f"{button}/click")
    browser.find("p", "Solved in 3 steps")
    browser.send("/url", url=f"http://{server}/index.html")
    browser.find("[data-lesson=break_it]", "1 of ")


def test_a_link_lands_on_its_section_below_isolated_viewers(browser, server):
    browser.send("/url", url=f"http://{server}/read/{RAFT.name}.html#stage-three-restarts")
    browser.find("article:not(:has([data-sl-pending]))")
    top = "return document.querySelector(':target').getBoundingClientRect().top"
    poll(lambda: 0 <= browser.run(top) < 200, "The section")
    margin = "return getComputedStyle(document.querySelector('.sl-viewer .card')).margin"
    assert browser.run(margin) == "0px 0px 3px"
