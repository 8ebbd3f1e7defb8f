"""Tab completion never calls an actor."""

import rlcompleter

import pytest
from IPython.core.completer import IPCompleter, provisionalcompleter

from superlearner.testing import VirtualCluster


class Tickets:
    reads = 0

    @property
    def report(self):
        self.reads += 1
        return "sold out"

    def sell(self):
        return 1


def in_python(text, names):
    return rlcompleter.Completer(names).attr_matches(text)


def in_ipython(text, names, **options):
    completer = IPCompleter(namespace=names, **options)
    completer.disable_matchers = ["IPCompleter.magic_matcher", "IPCompleter.custom_completer_matcher"]
    with provisionalcompleter():
        return [one.text for one in completer.completions(text, len(text))]


def without_jedi(text, names):
    return in_ipython(text, names, use_jedi=False, evaluation="unsafe")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("complete", [in_python, in_ipython, without_jedi])
def test_completion_lists_names_without_reading_them(complete, monkeypatch, tmp_path):
    monkeypatch.setattr("jedi.settings.cache_directory", str(tmp_path))
    with VirtualCluster() as cluster:
        tickets = cluster.actor(Tickets)
        found = complete("tickets.", {"tickets": tickets})
        complete("tickets.report.", {"tickets": tickets})
        assert {"reads", "report", "sell"} <= {name.rpartition(".")[2].rstrip("()") for name in found}
        assert tickets.reads == 0
        assert eval("tickets.report") == "sold out"
        assert tickets.reads == 1
