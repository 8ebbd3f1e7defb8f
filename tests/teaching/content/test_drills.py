"""The incident and the REST client of 18_on_call, and the refusal to simulate lessons 17 and 18."""

from contextlib import closing

import pytest

import superlearner as sl
from superlearner.arsenal.errors import RemoteFailure
from superlearner.errors import Unsupported
from superlearner.teaching import Progress, Questions
from superlearner.teaching.authoring.selftest import cases
from superlearner.teaching.content.halls import application
from superlearner.teaching.content.incident import Incident
from superlearner.teaching.content.rest import open_api
from superlearner.teaching.definition.course import REAL_ONLY
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.verdicts import judge
from superlearner.testing import VirtualCluster


@pytest.mark.parametrize("name", REAL_ONLY)
def test_a_lesson_that_needs_a_real_cluster_says_so_on_a_simulated_one(name):
    with VirtualCluster() as cluster, pytest.raises(Unsupported, match="needs a real cluster"):
        sl.lesson(name, cluster)


@pytest.mark.slow
def test_only_the_bug_survives_a_drain_of_the_broken_node():
    with VirtualCluster() as cluster:
        shop = Incident(lambda app, name, **options: cluster.create_sandbox(name, app, **options), seed=0)
        hosted = [box.id for box in cluster.sandboxes(node=shop.broken_node)]
        assert shop.serve() == sorted(hosted + shop.popular)
        with shop.online_customers():
            cluster.drain(shop.broken_node)
        assert (shop.failed, shop.serve(), shop.lost_tickets()) == (4, shop.popular, 0)
        cluster.destroy_sandbox(hosted[0])
        assert shop.lost_tickets() > 0


@pytest.mark.slow
def test_a_runbook_that_runs_again_drains_nothing_and_blames_only_the_bug():
    runbook = run_source(standalone(find_lesson("18_on_call"), "runbook"), "<runbook>")["mitigate"]
    with VirtualCluster() as cluster:
        start = Questions(find_lesson("18_on_call"), Progress(), cluster).start
        shop, api = Incident(start, seed=3), open_api(cluster)
        shop.wait_for_page(pause=0.1)
        assert runbook(api, shop.halls) == ("beta", shop.popular)
        shop.replace_printer()
        api.post("/distributed/nodes", {"name": "beta"})
        shop.wait_for_page(pause=0.1)
        assert (runbook(api, shop.halls), shop.lost_tickets()) == ((None, shop.popular), 0)


@pytest.mark.slow
def test_an_operation_that_rejects_idle_nodes_fails_although_no_node_is_idle():
    [case] = [one for one in cases(find_lesson("18_on_call")) if one.name == "idle_node"]
    with VirtualCluster() as cluster:
        for node in cluster.nodes():
            cluster.create_sandbox(f"on-{node.name}", application(), node=node.name)
        assert case.complaint(judge(case.exercise, case.observe(cluster))) is None


@pytest.mark.parametrize("kind", [VirtualCluster, pytest.param(sl.Cluster, marks=pytest.mark.slow)])
def test_a_request_gets_the_same_response_over_http_and_in_process(kind):
    def refusal(request, *args, **query):
        with pytest.raises(RemoteFailure) as raised:
            request(*args, **query)
        return raised.value.status

    with kind(nodes=2) as cluster, closing(open_api(cluster)) as api:
        drains = "/distributed/nodes/beta/drains"
        assert refusal(api.get, "/nothing") == 404
        assert refusal(api.get, drains) == 405
        assert refusal(api.get, "/distributed/nodes/nowhere") == 404
        assert refusal(api.with_access("operate").post, drains, confirm=True) == 403
        assert refusal(api.post, drains) == 409
        assert refusal(api.post, "/distributed/nodes", name="delta") == 422
        assert api.post(drains, confirm=True) == {"name": "beta", "moved": []}
        assert [node["name"] for node in api.get("/distributed/nodes", status="up")["nodes"]] == ["alpha"]
