"""The search finds the classic mistakes of protocols other than Raft, and passes their correct versions."""

import statistics

import pytest

from superlearner.testing import explore
from tests.support.testing import chain, lease, paxos, primary_backup

PROTOCOLS = (primary_backup, lease, chain, paxos)
RUNS = 500
SEEDS = range(5)


@pytest.mark.full
def test_a_deposed_primarys_stale_read_is_found():
    report = explore(primary_backup.network("local_read"), runs=150)
    assert report.counterexample.run.violation.property == "linearizable"


@pytest.mark.parametrize(("bug", "violated"), [("head_reads", "linearizable"), (None, None)])
def test_a_read_at_the_head_of_a_chain_is_wrong_after_two_crashes(bug, violated):
    """The search misses this run: the head must die before the master has noticed that its successor is dead."""
    run = chain.network(bug).run()
    run.kill("beta")
    run.request("ann", "write", 1)
    run.request("bob", "read")
    run.sleep(0.05)
    run.kill("alpha")
    for _ in range(3):  # the first two reads time out at the dead servers
        run.sleep(0.5)
        run.request("bob", "read")
    run.sleep(0.5)
    assert (run.violation and run.violation.property) == violated


@pytest.mark.full
@pytest.mark.parametrize("seed", SEEDS)
def test_a_message_from_long_ago_does_not_keep_a_run_long(seed):
    network = lease.network("old_release")
    found = explore(network, runs=RUNS, seed=seed).counterexample
    assert len(found.run.steps) <= 40
    again = explore(network, replay=found.token)
    assert (again.outcome, again.skipped) == ("failed", 0)


@pytest.mark.full
@pytest.mark.timeout(600)
@pytest.mark.parametrize("protocol", PROTOCOLS, ids=lambda protocol: protocol.__name__)
def test_a_correct_protocol_passes(protocol):
    explore(protocol.network(), runs=RUNS).assert_ok()


@pytest.mark.full
@pytest.mark.timeout(3600)
def test_four_seeds_of_five_find_ten_mistakes_and_shrink_them():
    found = 0
    all_lengths = []
    for protocol in PROTOCOLS:
        for bug in protocol.BUGS:
            reports = [explore(protocol.network(bug), runs=RUNS, seed=seed) for seed in SEEDS]
            failed = [report for report in reports if report.counterexample]
            lengths = [len(report.counterexample.run.steps) for report in failed]
            print(protocol.__name__, bug, "runs:", [one.runs for one in failed], "steps:", lengths)  # noqa: T201
            found += len(failed) >= 4
            all_lengths += lengths
    assert found >= 10
    assert statistics.median(all_lengths) <= 40
