"""A proxy uses the cluster that returned it, although a backup has the same cluster id."""

import copy
import pickle
import shutil

import pytest

import superlearner as sl
from superlearner.testing import VirtualCluster


class Account:
    def __init__(self, key=None):
        self.total = 0

    def deposit(self, amount):
        self.total += amount


class Customer:
    def link(self, account):
        self.account = account

    def find(self):
        return self.account

    def complain(self, account):
        raise ValueError(account)


def create(cluster, kind):
    if kind == "actor":
        cluster.actor(Account, name="account", durable=True)
    else:
        cluster.actors(Account, name="accounts", shards=1)
    cluster.actor(Customer, name="ann", durable=True).link(account_in(cluster, kind)).result()


def account_in(cluster, kind):
    return cluster.actor("account") if kind == "actor" else cluster.actors("accounts")["a1"]


def returned_accounts(cluster):
    ann = cluster.actor("ann")
    return [
        ann.account,
        ann.find().result(),
        ann.complain(ann.account).exception().args[0],
        cluster.sandbox("ann").get_state("actor").account,
        cluster.sandbox("ann").call_method("find"),
    ]


@pytest.mark.parametrize("kind", ["actor", "entity"])
def test_a_returned_proxy_stays_in_its_simulated_cluster(kind):
    with VirtualCluster(1) as first, VirtualCluster(1) as second:
        create(first, kind)
        create(second, kind)
        for account in returned_accounts(first):
            account.deposit(1).result()
        assert [account_in(cluster, kind).total for cluster in (first, second)] == [5, 0]


@pytest.mark.slow
def test_a_proxy_never_writes_to_the_other_of_a_cluster_and_its_backup(tmp_path):
    with sl.Cluster(nodes=1, state_dir=tmp_path / "live") as live:
        create(live, "entity")
        kept = pickle.dumps(account_in(live, "entity"))
    shutil.copytree(tmp_path / "live", tmp_path / "backup")

    with sl.Cluster(nodes=1, state_dir=tmp_path / "live") as live:
        with sl.Cluster(nodes=1, state_dir=tmp_path / "backup") as backup:
            for account in [*returned_accounts(live), copy.deepcopy(account_in(live, "entity"))]:
                account.deposit(1).result()
            with pytest.raises(sl.NoConnection, match="Close the others"):
                pickle.loads(kept).deposit(10)
            assert [account_in(cluster, "entity").total for cluster in (live, backup)] == [6, 0]
            with pytest.raises(sl.InvalidSpec, match="belongs to another cluster"):
                live.destroy_sandbox(backup.actor("ann"))
            from_backup = backup.actor("ann").account

        with pytest.raises(sl.NoConnection, match="get a new one"):
            from_backup.deposit(100)
        pickle.loads(kept).deposit(10).result()
        assert account_in(live, "entity").total == 16
