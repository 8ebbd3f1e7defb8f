"""The pager: its nights, its score, and what it keeps to itself."""

import random
from collections import Counter
from itertools import islice

import pytest

import superlearner as sl
from superlearner.teaching import Progress
from superlearner.teaching.content.pager import handbook, shop
from superlearner.teaching.content.pager.causes import CAUSES
from superlearner.teaching.content.pager.injections import INJECTIONS
from superlearner.teaching.content.pager.panel import END, GUIDED, HEALTHY, HINT, LET_IN, NEXT
from superlearner.teaching.content.pager.plan import cause_of, next_seed, seeds_with
from superlearner.teaching.content.pager.score import INTERRUPTION, PAR, WAVES
from superlearner.teaching.definition.course import course_folder
from superlearner.testing import VirtualCluster
from superlearner.views.stage.layout import stage
from tests.support.teaching.pager_players import BLIND, detective, play, player_on

MYSTERIES = [id for id, cause in CAUSES.items() if not cause.is_warm_up]
#: Those whose headline, problems and alerts point elsewhere, or nowhere.
UNNAMED = ["bad_data", "retry_storm", "slow_link", "one_way_cut", "crowded_node"]


def first_seed(cause):
    return next(seeds_with(cause))


@pytest.fixture
def player(tmp_path):
    with VirtualCluster() as cluster, player_on(cluster, tmp_path) as player:
        yield player


def test_every_cause_has_an_injection_and_a_notebook_that_explains_it():
    assert INJECTIONS.keys() == CAUSES.keys()
    assert len(CAUSES) >= 10
    assert all((course_folder() / "notebooks" / cause.reading[0]).exists() for cause in CAUSES.values())


def test_the_handbook_has_every_method_that_a_repair_calls():
    assert all(
        word in handbook().text for word in ("recount", "set_price", "renew_key", "set_attempts", "roll_back")
    )


def test_the_handbook_retries_no_failed_calls_of_other_notebooks():
    assert "failed_calls(box).retry()" in handbook().text


def test_the_number_of_hints_gives_no_cause_away():
    assert len({len(cause.hints) for cause in CAUSES.values()}) == 1


def test_the_next_night_prefers_a_missed_cause_and_begins_with_warm_ups():
    def causes(results):
        return Counter(cause_of(next_seed(results, random.Random(n))) for n in range(200))

    assert sum(number for id, number in causes({}).items() if CAUSES[id].is_warm_up) > 160
    solved = {id: [True] for id in CAUSES}
    assert 140 < causes(solved | {"slow_link": [False, False]})["slow_link"] < 200


@pytest.mark.slow
@pytest.mark.full_after(3)
@pytest.mark.parametrize("cause", dict.fromkeys(["one_way_cut", "lost_quorum", "bad_release", *CAUSES]))
def test_the_reference_player_solves_a_night_at_par(cause):
    score = play(detective, first_seed(cause))
    assert score.is_solved
    assert score.cost == PAR


@pytest.mark.full
@pytest.mark.timeout(900)
@pytest.mark.parametrize("cause", CAUSES)
def test_the_reference_player_solves_twenty_seeds(cause):
    scores = {seed: play(detective, seed) for seed in islice(seeds_with(cause), 20)}
    assert {seed: score for seed, score in scores.items() if not score.is_solved or score.cost != PAR} == {}


@pytest.mark.full
@pytest.mark.timeout(2400)
def test_the_reference_player_solves_every_cause_on_one_real_cluster(tmp_path):
    with sl.Cluster(3) as cluster, player_on(cluster, tmp_path) as player:
        for cause in CAUSES:
            player.begin(first_seed(cause))
            assert detective(player).is_solved, player.pager.text()


@pytest.mark.full
@pytest.mark.parametrize("blind", BLIND)
@pytest.mark.parametrize("cause", MYSTERIES)
def test_a_blind_player_costs_at_least_twice_par(cause, blind):
    assert play(blind, first_seed(cause)).cost >= 2 * PAR


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.parametrize("cause", UNNAMED)
def test_nothing_gives_a_mystery_away(cause, player, capsys):
    cluster = player.cluster
    player.begin(first_seed(cause))
    cluster.sleep(30)
    night = player.pager.night
    state = stage(cluster.snapshot())
    said = [line["text"] for line in (state["glance"], *state["problems"], *state["alerts"])]
    assert not [line for line in said if night.truth.culprits[0] in line]
    assert not cluster.chaos.faults()
    assert not cluster.events(kind="fault_injected")
    assert player.get("chaos/faults")["faults"] == []
    screen = player.pager.text() + "".join(capsys.readouterr())
    assert not [secret for secret in (night.truth.story, CAUSES[cause].name, cause) if secret in screen]


@pytest.mark.slow
def test_a_night_is_scored_saved_and_explained(player, tmp_path):
    pager = player.pager
    seed = first_seed("expired_key")
    player.press(GUIDED)
    assert "Customers pay, but get no ticket: all shows." in pager.text()
    assert "Hint 3 of 3." in pager.text()
    player.press(END)
    assert "have not chosen a cause" in pager.text()
    assert pager.is_running

    pager.sandbox("web").restart()
    assert not player.let_in()
    pager.sandbox("mailer").call_method("renew_key")
    assert player.let_in()
    score = player.end("expired_key", "mailer")
    # The failed calls were not retried, so the tickets of the page and of the first move are owed.
    assert (score.moves, score.harmed, score.interrupted, score.tickets_owed) == (2, 4, ("web",), 8)
    assert score.cost == 2 + 4 + INTERRUPTION + 8
    for part in (
        "Not cured.",
        "The mail provider changed its key.",
        "web",
        "Move 2.",
        "401",
        "mailer got renew_key()",
    ):
        assert part in pager.text()
    assert len(pager.night.repairs) == 1
    (entry,) = Progress(tmp_path / "progress.json").entries("pager").items()
    assert (entry[0], entry[1].outcome, entry[1].best_steps) == (
        f"night {seed}: expired_key",
        "wrong",
        score.cost,
    )

    player.press(GUIDED)
    pager.sandbox("mailer").call_method("renew_key")
    assert player.end("expired_key", "mailer").cost != score.cost
    assert Progress(tmp_path / "progress.json").entries("pager") == dict([entry])


@pytest.mark.slow
def test_restoring_a_healthy_sandbox_or_stopping_its_child_is_scored_and_shown(player):
    pager = player.pager
    player.press(GUIDED)
    prices = pager.sandbox("prices")
    saved = prices.checkpoint()
    prices.restore(saved["epoch"], saved["seq"])
    pager.sandbox("web").terminate_child("root", "Banners")
    pager.sandbox("mailer").call_method("renew_key")
    player.cluster.failed_calls(pager.sandbox("mailer")).retry()
    assert player.let_in()
    score = player.end("expired_key", "mailer")
    assert score.is_solved
    assert score.interrupted == ("prices", "web")
    own = " ".join(own for _, _, own in pager._rows())
    assert "restored from checkpoint" in own
    assert "Banners" in own


@pytest.mark.slow
def test_a_postmortem_does_not_call_a_failover_the_learners_move(player):
    player.press(GUIDED)
    player.pager.sandbox("web").restart()
    player.cluster.chaos.kill_node(player.pager.night.plan.nodes["prices"])
    player.cluster.sleep(5)
    player.end()
    rows = player.pager._rows()
    assert any("web is restarting" in own for _, _, own in rows)
    assert any("prices is restarting" in truth for _, truth, _ in rows)


@pytest.mark.slow
def test_a_night_replaces_what_a_dead_kernel_has_left_of_it(player):
    seed = first_seed("expired_key")
    player.cluster.actor(shop.prices_release(), "gone", name=f"night{seed}-prices")
    player.begin(seed)


def test_no_night_begins_beside_further_nodes(player):
    player.cluster.add_node("delta")
    player.pager.seed.value = str(first_seed("lost_quorum"))
    player.press(NEXT)
    screen = player.pager.text()
    assert "The page." not in screen
    assert 'cluster.drain("delta")' in screen
    player.cluster.drain("delta")


@pytest.mark.full
def test_a_night_has_five_moves_and_survives_fifteen_minutes_out_of_view(player):
    player.begin(first_seed("poison_call"))
    player.press(HINT)
    assert "Hint 1 of 3." in player.pager.text()
    assert "Hint 2" not in player.pager.text()
    player.cluster.sleep(15 * 60)
    assert player.pager.is_running
    for _ in range(WAVES - 1):
        assert not player.let_in()
    player.pager.sandbox("mailer").restart(skip_call=True)
    player.cluster.sleep(30)
    assert player.let_in()
    player.press(LET_IN)
    assert "no move left" in player.pager.text()
    assert player.end("poison_call", "mailer").is_solved


@pytest.mark.slow
def test_the_healthy_shop_is_not_scored_and_another_notebook_can_end_it(player, tmp_path):
    player.press(HEALTHY)
    assert player.let_in()
    player.cluster.chaos.concealment().end()
    player.wait(lambda: not player.pager.is_running)
    assert "ended from another notebook" in player.pager.text()
    assert not Progress(tmp_path / "progress.json").entries("pager")


@pytest.mark.parametrize("seconds", [0, 0.01, 0.3])
def test_a_night_that_ends_while_it_is_prepared_leaves_nothing(player, seconds):
    player.pager.buttons[NEXT].click()
    player.pager._opening._has_begun.wait(60)
    player.cluster.sleep(seconds)
    player.pager.buttons[END].click()
    player.wait(lambda: not player.pager.is_running)
    assert player.pager.night.score is None


@pytest.mark.parametrize("typed", ["seven", "-1", "1e9", "1" * 10])
def test_a_seed_must_be_a_number(player, typed):
    player.pager.seed.value = typed
    player.pager.buttons[NEXT].click()
    assert "A seed is a whole number" in player.pager.text()
    with pytest.raises(sl.SuperlearnerError, match="The shop is closed"):
        player.pager.sandbox("jazz")
