"""The later drills of part one, played differently from their solutions."""

import pytest

from superlearner.teaching.content.shop import Hall
from superlearner.testing import VirtualCluster
from tests.support.teaching.drill_kit import panel_of

pytestmark = [pytest.mark.slow, pytest.mark.full]


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


def problems(panel):
    return {customer.problem for customer in panel.run.customers if customer.problem}


def test_only_a_kiosk_with_a_stale_pid_is_cured(cluster, tmp_path):
    with panel_of("07_names_not_handles", cluster, tmp_path) as panel:
        panel.open()
        panel.make(2, "Kill the hotel's kiosk", 4)
        assert not panel.reached
        panel.make("Kill its node", 7, "Kill the station's kiosk", 4)
        assert list(panel.reached) == ["One kill, three outcomes"]


def test_rebalance_moves_only_the_halls_of_the_drill(cluster, tmp_path):
    others = [cluster.create_sandbox(f"other-{number}", Hall, node="alpha") for number in range(4)]
    with panel_of("08_where_should_it_live", cluster, tmp_path) as panel:
        panel.play()
        assert {box.info().node for box in others} == {"alpha"}


def test_node_that_thaws_before_the_failover_does_not_sell(cluster, tmp_path):
    with panel_of("10_slow_is_not_dead", cluster, tmp_path) as panel:
        panel.open()
        panel.make(2, "Freeze", 5, "Thaw", 5)
        assert len(panel.run.waiting()) >= 10
        assert not panel.reached
        panel.make("Next step", "Next step", 3)
        assert list(panel.reached) == ["Wake up too late"]
        assert not problems(panel)


def test_node_that_thaws_in_time_keeps_its_hall(cluster, tmp_path):
    with panel_of("10_slow_is_not_dead", cluster, tmp_path) as panel:
        panel.open()
        panel.make(2, "Freeze", "Thaw", 5)
        assert panel.run.row("hall").epoch == 1
        assert not cluster.chaos.faults()
        assert "Wake up too late" not in panel.reached


def test_forgotten_freeze_ends_before_a_customer_gives_up(cluster, tmp_path):
    with panel_of("10_slow_is_not_dead", cluster, tmp_path) as panel:
        panel.open()
        panel.make(2, "Freeze", 125, "Deliver the late note", 1)
        assert not cluster.chaos.faults()
        assert not problems(panel)
        assert "Deliver the late note" in panel.reached


def test_buyers_delay_no_reader_while_the_hall_replies(cluster, tmp_path):
    with panel_of("11_split_in_two", cluster, tmp_path) as panel:
        panel.open()
        panel.make(1, "Send four buyers", 8)
        assert len(panel.run.between(lane="buyer in a group")) == 4
        assert not panel.reached


def test_double_charge_does_not_spoil_later_audits(cluster, tmp_path):
    with panel_of("12_sale_night", cluster, tmp_path) as panel:
        panel.open()
        panel.make(("Retry with", "a new number"), 2, "Freeze for 5 s", 1)
        assert list(panel.reached) == ["Fool a correct shop"]
        panel.make(("Retry with", "the same number"), ("Part", "payments"), "Freeze for 5 s", 1)
        assert list(panel.reached) == ["Fool a correct shop"]
        panel.make(("Part", "hall"), "Freeze for 5 s", 1)
        assert "Catch half an order" in panel.reached
