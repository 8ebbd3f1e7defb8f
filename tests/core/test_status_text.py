"""How a cluster's status and a sandbox's story are displayed."""

from IPython.lib.pretty import pretty

from superlearner.core.health.alerts import Alert
from superlearner.core.health.findings import finding
from superlearner.core.history import Event, Story
from superlearner.core.info import ClusterStatus


def test_a_notebook_shows_the_findings_first():
    status = ClusterStatus(
        ("alpha",), 1, 1, "healthy", True, "running", findings=(finding("stalled", "shop"),)
    )
    assert pretty(status).startswith("shop is making no progress.")
    assert repr(status).startswith("shop is making no progress.")  # as at Python's own prompt


def printed_failures(*names, reason="exit code 3"):
    alerts = tuple(
        Alert(
            name,
            "sandbox_failure",
            "critical",
            "firing",
            f"Sandbox {name} has failed: {reason}.",
            0.0,
            sandbox=name,
        )
        for name in names
    )
    return str(ClusterStatus(("alpha",), 1, 1, "degraded", True, "running", alerts=alerts))


def test_alerts_with_one_cause_share_a_line():
    problem, summary = printed_failures(*(f"shop-{n}" for n in range(300))).splitlines()
    assert problem == "Sandbox shop-0 has failed: exit code 3. (and 299 related, in .alerts)"
    assert "shop" not in summary


def test_escape_codes_in_a_reason_are_printed_as_text():
    assert r"\x1b[2J" in printed_failures("shop", reason="\x1b[2J")
    assert r"\x1b[2J" in str(Story([Event("host_exited", reason="\x1b[2J")]))


def test_checkpoints_of_different_epochs_are_not_folded_together():
    first, second = str(Story(Event("checkpoint_stored", epoch=epoch) for epoch in (1, 1, 2))).splitlines()
    assert first.endswith("-:1  the last of 2 in a row")
    assert second.endswith("-:2")
