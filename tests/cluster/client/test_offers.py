"""Functions that a client offers by name to other clients, for as long as it is connected."""

import pytest

import superlearner as sl
from superlearner.core.offers import NotOffered, Offer, OfferTaken
from superlearner.errors import NoConnection
from tests.support.cluster.cluster_kit import awaiting


async def shout(body: bytes) -> bytes:
    return body.upper()


async def whisper(body: bytes) -> bytes:
    return body.lower()


SHOUT = Offer("speak", "POST /speak", b"{}", mark="first")


@pytest.fixture
def other(cluster):
    """Another client of the same cluster."""
    with sl.connect(cluster.address, security=cluster.security) as connected:
        yield connected


def add(cluster, offer, work=shout, **options):
    cluster.run(cluster.offers.add(offer, work, **options))


def ask(cluster, offer, body=b"Hello"):
    return cluster.run(cluster.offers.ask(offer, body))


def listed(cluster, known=None):
    return cluster.run(cluster.offers.listed(known))


def test_offer_is_served_until_withdrawn(cluster, other):
    before, none = listed(other)
    assert none == []
    add(cluster, SHOUT)
    mark, found = listed(other, before)
    assert found == [SHOUT]
    assert listed(other, mark) is None
    assert (ask(other, SHOUT), ask(cluster, SHOUT)) == (b"HELLO", b"HELLO")
    cluster.run(cluster.offers.withdraw("speak"))
    cluster.run(cluster.offers.withdraw("speak"))  # withdrawing is idempotent
    assert listed(other, mark)[1] == []
    with pytest.raises(NotOffered, match="nothing was done"):
        ask(other, SHOUT)


def test_renewed_offer_does_not_reply_for_earlier_one(cluster, other):
    add(cluster, SHOUT)
    replacement = Offer("speak", "GET /speak", b"{}", mark="second")
    add(cluster, replacement, whisper)
    assert ask(other, replacement) == b"hello"
    with pytest.raises(NotOffered):
        ask(other, SHOUT)
    cluster.run(cluster.offers.withdraw("speak"))


def test_offer_has_one_owner_at_a_time(cluster, other):
    add(cluster, SHOUT)
    mine = Offer("speak", "GET /elsewhere", b"{}", mark="third")
    with pytest.raises(OfferTaken, match="replace=True"):
        add(other, mine, whisper)
    with pytest.raises(OfferTaken, match="another path"):
        add(other, Offer("talk", SHOUT.place, b"{}", mark="fourth"), whisper, replace=True)
    assert ask(other, SHOUT) == b"HELLO"
    add(other, mine, whisper, replace=True)
    assert ask(cluster, mine) == b"hello"
    cluster.run(cluster.offers.withdraw("speak"))  # the first client no longer owns it
    assert listed(cluster)[1] == [mine]
    with awaiting(cluster, "operation_removed") as removed:
        other.close()
        assert (removed().name, listed(cluster)[1]) == ("speak", [])


def test_waiter_is_notified_when_provider_disconnects(cluster, other):
    async def leave(body: bytes) -> bytes:
        await other.awaited().close()
        return b"never"

    add(other, SHOUT, leave)
    with pytest.raises(NoConnection, match="has exited") as caught:
        ask(cluster, SHOUT)
    assert not caught.value.definite


@pytest.mark.slow
@pytest.mark.full
def test_offer_is_renewed_after_scheduler_restart():
    with sl.Cluster(nodes=1) as cluster, sl.connect(cluster.address, security=cluster.security) as other:
        add(cluster, SHOUT)
        with awaiting(other, "operation_registered", 60) as again:
            cluster.chaos.kill_scheduler()
            assert again().name == "speak"
        assert ask(other, SHOUT) == b"HELLO"


@pytest.mark.slow
def test_offer_without_cluster_has_no_callers():
    with sl.LocalSandboxManager() as manager:
        add(manager, SHOUT)
        assert listed(manager)[1] == []
        with pytest.raises(NotOffered):
            ask(manager, SHOUT)
        manager.run(manager.offers.withdraw("speak"))


def test_a_dual_manager_offers_to_its_cluster(cluster):
    with sl.DualSandboxManager(cluster.address, security=cluster.security) as manager:
        add(manager, SHOUT)
        assert ask(cluster, SHOUT) == b"HELLO"
        assert listed(manager)[1] == [SHOUT]
        manager.run(manager.offers.withdraw("speak"))
        assert listed(cluster)[1] == []
