"""How a cluster's status and a sandbox's story are displayed."""

from IPython.lib.pretty import pretty

from superlearner.core.health.findings import finding
from superlearner.core.history import Event, Story
from superlearner.core.info import ClusterStatus


def test_a_notebook_shows_the_findings_first():
    status = ClusterStatus(
        ("alpha",), 1, 1, "healthy", True, "running", findings=(finding("stalled", "shop"),)
    )
    assert pretty(status).startswith("shop is making no progress.")


def test_checkpoints_of_different_epochs_are_not_folded_together():
    first, second = str(Story(Event("checkpoint_stored", epoch=epoch) for epoch in (1, 1, 2))).splitlines()
    assert first.endswith("-:1  the last of 2 in a row")
    assert second.endswith("-:2")
