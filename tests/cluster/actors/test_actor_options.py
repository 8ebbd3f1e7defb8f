"""The declaration of an actor's options, and how they are told from the keywords of its class."""

import re
from functools import partial

import pytest

import superlearner as sl
from superlearner.cluster.client.actors.new_actor import OWN_OPTIONS
from superlearner.cluster.client.actors.options import DEFAULTS, OPTIONS, Refused
from superlearner.cluster.client.sandboxes import options as sandbox_options
from superlearner.sandbox.actors.server import actor_application, setup_of
from superlearner.testing import VirtualCluster
from tests.support.project import actor_options_page


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=1) as simulated:
        yield simulated


class Agent:
    def __init__(self, env=None, name=None, workers=None, max_concurrency=None):
        self.given = env, name, workers, max_concurrency


class Job:
    def __init__(self, **details):
        self.details = details


# -- The declaration


def test_every_option_has_a_meaning_for_collections():
    undecided = [name for name, option in OPTIONS.items() if option.in_collection is None]
    assert not undecided, "set in_collection in superlearner/cluster/client/actors/options.py"


def test_an_actor_has_every_option_of_a_sandbox():
    assert sandbox_options.OPTIONS.keys() <= OPTIONS.keys()


@pytest.mark.parametrize("name", sorted(OWN_OPTIONS))
def test_an_actor_that_was_stored_without_an_option_gets_its_default(name):
    assert getattr(setup_of(actor_application(Job, (), {})), name) == DEFAULTS[name]


def test_the_manual_shows_the_declaration():
    text = actor_options_page.PAGE.read_text(encoding="utf-8")
    assert actor_options_page.page(text) == text, "run `python -m tests.support.project.actor_options_page`"


@pytest.mark.parametrize(
    "name", [name for name, option in OPTIONS.items() if isinstance(option.in_collection, Refused)]
)
def test_a_collection_accepts_only_the_default_of_a_refused_option(cluster, name):
    with pytest.raises(sl.InvalidSpec, match=f"nothing was created. Omit {name}="):
        cluster.actors(Agent, name="agents", shards=1, **{name: 2})
    assert cluster.actors(Agent, name="agents", shards=1, **{name: DEFAULTS[name]}).keys() == []


@pytest.mark.parametrize("name", [name for name, option in OPTIONS.items() if option.check])
def test_a_value_is_checked(cluster, name):
    with pytest.raises(sl.InvalidSpec, match=f"{name}='yes' must be"):
        cluster.actor(partial(Job), name="job", **{name: "yes"})


# -- Keywords that the class accepts too


def test_an_unreserved_option_goes_to_a_parameter_of_that_name(cluster):
    agent = cluster.actor(Agent, env="maze", workers=4, max_concurrency=0, durable=False)
    assert agent.given == ("maze", None, 4, 0)


def test_a_partial_separates_arguments_from_options(cluster):
    agent = cluster.actor(partial(Agent, env="maze", name="x"), name="agent", get_if_exists=True)
    assert (agent.given, agent.key) == (("maze", "x", None, None), "agent")


def test_reserved_options_are_not_ambiguous_if_nothing_else_goes_to_kwargs(cluster):
    job = cluster.actor(Job, name="bob", durable=False)
    assert (job.details, job.key) == ({}, "bob")


@pytest.mark.parametrize(
    ("cls", "keywords", "ambiguous", "remedy"),
    [
        (Job, {"name": "ann", "size": 2}, "'name'", "partial(Job, size=...), name=...)"),
        (Job, {"labels": {"a": "b"}, "size": 2}, "'labels'", "partial(Job, size=...), labels=...)"),
        (
            Job,
            {"name": "ann", "if_exists": "reload"},
            "'if_exists'",
            "partial(Job), name=..., if_exists=...)",
        ),
        (Job, {"env": {"MODE": "fast"}}, "'env'", "partial(Job), env=...)"),
        (Agent, {"name": "ann", "env": "maze"}, "'name'", "partial(Agent, env=...), name=...)"),
        (dict, {"name": "ann", "size": 2}, "'name'", "partial(dict, size=...), name=...)"),
    ],
)
def test_an_ambiguous_keyword_is_refused_with_a_call_that_works(cluster, cls, keywords, ambiguous, remedy):
    with pytest.raises(sl.InvalidSpec, match=f"accept {ambiguous}; nothing was created") as refused:
        cluster.actor(cls, **keywords)
    assert str(refused.value).endswith(f"actor(functools.{remedy}.")
    assert not cluster.sandboxes()

    arguments, options = (
        {key: keywords[key] for key in re.findall(r"(\w+)=", part)} for part in remedy.split(")", 1)
    )
    actor = cluster.actor(partial(cls, **arguments), **options)
    assert [info.id for info in cluster.sandboxes()] == [keywords.get("name", actor.key)]
