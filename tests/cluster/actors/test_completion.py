"""Tab completion never calls an actor."""

import rlcompleter
import sys

import pytest
from IPython.core.completer import IPCompleter, provisionalcompleter
from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config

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


def at_the_prompt(text, names):
    if sys.version_info < (3, 15):
        return in_python(text, names)
    from _pyrepl.fancycompleter import Completer

    return Completer(names, use_colors=False).attr_matches(text)


def in_ipython(text, names, **options):
    completer = IPCompleter(namespace=names, **options)
    completer.disable_matchers = ["IPCompleter.magic_matcher", "IPCompleter.custom_completer_matcher"]
    with provisionalcompleter():
        return [one.text for one in completer.completions(text, len(text))]


def without_jedi(text, names):
    return in_ipython(text, names, use_jedi=False, evaluation="unsafe")


@pytest.mark.slow_after(2)
@pytest.mark.parametrize("complete", [in_python, at_the_prompt, in_ipython, without_jedi])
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


def test_a_tooltip_asks_the_actor_nothing_but_a_cell_does(monkeypatch, tmp_path):
    monkeypatch.setitem(sys.modules, "__main__", sys.modules["__main__"])  # the shell replaces it
    config = Config(HistoryManager={"enabled": False})
    shell = InteractiveShell(ipython_dir=str(tmp_path), colors="nocolor", config=config)
    with VirtualCluster() as cluster:
        tickets = shell.user_ns["tickets"] = cluster.actor(Tickets)
        with cluster.chaos.pause_node(cluster.whereis(tickets).node):
            before = cluster.snapshot().at
            assert "A proxy" in shell.object_inspect_text("tickets")
            assert "sell()" in shell.object_inspect_text("tickets.sell")
            with pytest.raises(KeyError):
                shell.object_inspect_text("tickets.report")
            assert cluster.snapshot().at - before < 1
        assert tickets.reads == 0
        shell.run_cell("tickets.report?").raise_error()
        assert tickets.reads > 0
