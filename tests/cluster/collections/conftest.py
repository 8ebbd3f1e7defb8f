import pytest

from superlearner.testing import VirtualCluster
from tests.support.cluster.entities import SHARDS, Cart


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.fixture
def carts(cluster):
    return cluster.actors(Cart, name="carts", shards=SHARDS)
