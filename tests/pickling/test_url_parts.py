"""A state with the parts of a URL can still be saved after a restore."""

import pickle
import sys
from urllib.parse import urldefrag, urlparse, urlsplit

import pytest

import superlearner as sl
from superlearner.otp.lowlevel import dumps
from superlearner.testing import VirtualCluster


class Crawler:
    def __init__(self):
        self.seen = []
        self.pages = sl.DurableDict()

    def visit(self, url):
        self.seen.append(urlparse(url))
        self.pages[urlsplit(url)] = urldefrag(url)
        return len(self.seen), len(self.pages)


def test_an_actor_with_parsed_urls_stays_durable_after_a_restore():
    with VirtualCluster() as cluster:
        crawler = cluster.actor(Crawler, name="crawler")
        crawler.visit("app://shop/a").result()
        cluster.chaos.kill_sandbox("crawler")
        assert crawler.visit("app://shop/a").result() == (2, 1)


@pytest.mark.parametrize("url", ["app://shop/a?#", b"app://shop/a?#"])
@pytest.mark.parametrize("parse", [urldefrag, urlparse, urlsplit])
def test_a_copy_of_a_copy_gives_the_same_url(parse, url):
    results = [parse(url)]
    if sys.version_info >= (3, 15):
        results.append(parse(url, missing_as_none=True))
    for result in results:
        copy = pickle.loads(dumps(pickle.loads(dumps(result))))
        assert (type(copy), copy, copy.geturl()) == (type(result), result, result.geturl())
