"""`run.save`: a protocol's run as a page, and one of its steps as a figure."""

from xml.etree import ElementTree as ET

import pytest

from superlearner.errors import InvalidSpec
from superlearner.otp import GenServer, cast
from superlearner.testing import Cell, Network, Row

MARKUP = "</svg><b>"


class Relay(GenServer):
    """Passes a request on to its peers."""

    def init(self, me, peers):
        return {"peers": peers, "heard": []}

    def handle_cast(self, message, state):
        if isinstance(message, tuple):
            return state | {"heard": [*state["heard"], message[0]]}
        for peer in state["peers"]:
            cast(peer, (message,))
        return state


def heard(run):
    for name, state in run.states.items():
        yield Row(name, {place: Cell(word) for place, word in enumerate(state["heard"], 1)})


@pytest.fixture(params=[heard, None], ids=["picture", "no picture"])
def run(request):
    run = Network(Relay, picture=request.param).run()
    run.request("alpha", MARKUP)
    run.deliver(run.in_flight[0])
    return run


def texts_in_figure(run, folder, **options):
    run.save(folder / "step.svg", **options)
    return list(ET.parse(folder / "step.svg").getroot().itertext())


def test_a_figure_shows_the_last_step_and_names_the_messages_in_flight(run, tmp_path):
    texts = texts_in_figure(run, tmp_path)
    assert f"beta receives ('{MARKUP}',) from alpha, sent in step 1." in texts
    assert texts.count(f"{MARKUP} from alpha") == 1


def test_each_step_has_a_figure_also_before_the_first_caption(run, tmp_path):
    run.say("Beta has **heard** it.")
    titles = [texts_in_figure(run, tmp_path, step=step)[1] for step in (0, -2, 2)]
    assert titles[0] == "The members start."
    assert titles[1].startswith("A request begins at alpha")
    assert titles[2] == "Beta has heard it."


def test_the_first_captioned_step_has_its_diagram(run, tmp_path):
    run.say("Beta has heard it.")
    assert f"{MARKUP} from alpha" in texts_in_figure(run, tmp_path)


def test_a_figure_states_a_violation_in_its_step_only(tmp_path):
    def beta_hears_nothing(run):
        assert not run.states["beta"]["heard"], f"Beta has heard {MARKUP}."

    run = Network(Relay, always=[beta_hears_nothing]).run()
    run.request("alpha", "news")
    run.deliver(run.in_flight[0])
    assert f"Violation: Beta has heard {MARKUP}." in texts_in_figure(run, tmp_path)
    assert "Violation" not in "".join(texts_in_figure(run, tmp_path, step=1))


def test_a_figure_shows_a_partition_and_a_member_that_is_down(run, tmp_path):
    keys = {"Shaded: cut off by a partition", "Dotted lane: down"}
    run.partition([["gamma"]])
    run.kill("beta")
    assert keys <= set(texts_in_figure(run, tmp_path))
    assert keys.isdisjoint(texts_in_figure(run, tmp_path, step=2))


def test_a_page_keeps_markup_as_text(run, tmp_path):
    run.save(tmp_path / "run.html")
    page = (tmp_path / "run.html").read_text("utf-8")
    assert "Simulated run of alpha, beta, gamma: 2 steps." in page
    assert MARKUP not in page


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("name", "step"), [("run.png", -1), ("step.svg", 3), ("missing/step.svg", -1)])
def test_nothing_is_saved_after_a_mistake(run, tmp_path, name, step):
    with pytest.raises(InvalidSpec, match=r"(?i)nothing was saved|was not saved"):
        run.save(tmp_path / name, step)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow_after(1)
def test_a_figure_with_a_control_character_is_well_formed(run, tmp_path):
    run.say("\x1b[1mBold")
    assert "\N{REPLACEMENT CHARACTER}[1mBold" in texts_in_figure(run, tmp_path)
