"""The changes under review are as safe or unsafe as their checks say, and the notebook does not say which."""

import difflib
import re
from dataclasses import replace

import pytest

from superlearner import lesson
from superlearner.teaching import Lesson
from superlearner.teaching.definition.exercise_script import run_source
from superlearner.teaching.definition.lesson_files import notebook_files
from superlearner.teaching.loader.source import statements
from superlearner.teaching.submissions.copies import equals_worked_solution
from superlearner.testing import VirtualCluster, explore
from tests.support.teaching.judge_solution import LESSONS, exercises, verdict_on
from tests.support.teaching.reachable_states import Model

LESSON = Lesson(LESSONS / "design_review")
CHANGES = {change.id: change for change in LESSON.declared("CHANGES")}
SAFE = [id for id, change in CHANGES.items() if change.reason]
UNSAFE = [id for id in CHANGES if id not in SAFE]
#: For each safe change, an edit that removes what its argument rests on.
UNDERMINED = {
    "reads": {"min(prices) == max(prices)": "True"},
    "votes": {'"unknown"': "None"},
    "aborts": {
        '        self.decide(shop, "abort")\n        return shop\n\n    def': "        return shop\n\n    def"
    },
}


def search(network, runs):
    words = sorted({word for listed in network.requests.values() for word in listed})
    workload = (lambda random, _: random.choice(words)) if words else None
    return explore(replace(network, workload=workload), runs=runs, seed=0)


def counterexample(id):
    run = CHANGES[id].network("after").run()
    run_source(LESSON.solution(id), f"<review of {id}>")[f"review_{id}"](run)
    return run


@pytest.fixture(scope="module")
def sections():
    text = "\n".join(LESSON.cut(cell, solution=False) for cell in LESSON.cells())
    numbered = [section for section in text.split("\n## ") if section[0].isdigit()]
    return dict(zip(CHANGES, numbered, strict=True))


@pytest.mark.parametrize("id", CHANGES)
def test_the_text_states_what_is_checked(id, sections):
    change, text = CHANGES[id], sections[id]
    lines = difflib.unified_diff(*(change.source(version).splitlines() for version in ("before", "after")))
    diff = "\n".join(line.rstrip() for line in list(lines)[3:]).strip("\n")
    assert f"```diff\n{diff}\n```" in text

    def listed(heading):
        return set(re.findall(r'`"?(.+?)"?`', re.search(rf"\*\*{heading}:\*\*.*", text)[0]))

    network = change.network("after")
    assert f"**Property** `{network.always[0].__name__}`" in text
    assert listed("Faults") == network.allowed
    assert listed("Requests") == {word for words in network.requests.values() for word in words}


def test_all_reviews_look_alike(sections):
    for id, text in sections.items():
        assert re.findall(r"^- \*\*(\w)\.\*\*", text, re.MULTILINE) == ["a", "b", "c"]
        assert text.count("![") == 1
        assert f"def review_{id}(run):\n    ...\n" in text
        assert "safe" not in " ".join([text, *CHANGES[id].hints])
    assert all(name.endswith(".svg") for name in notebook_files(LESSON))


@pytest.mark.slow
def test_only_the_right_reason_passes_and_all_others_read_the_same():
    for reason in "abc":
        verdicts = {id: verdict_on(LESSON, id, f"def review_{id}(run): return {reason!r}") for id in CHANGES}
        failed = {id: verdict for id, verdict in verdicts.items() if verdict.outcome != "passed"}
        assert list(failed) == [id for id, change in CHANGES.items() if change.reason != reason]
        assert len({(one.message, one.hint, one.mismatch) for one in failed.values()}) == 1


@pytest.mark.parametrize("id", CHANGES)
def test_no_review_is_noted_as_a_copy(id):
    handed_in = statements({1: LESSON.solution(id)})
    review = exercises(LESSON)[id]
    assert not equals_worked_solution(LESSON, review, handed_in)
    assert equals_worked_solution(LESSON, replace(review, flags_copies=True), handed_in) == (id in UNSAFE)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("id", UNSAFE)
def test_the_unchanged_code_survives_the_counterexample(id):
    run = counterexample(id)
    assert run.violation
    unchanged = run.retry(CHANGES[id].network("before"))
    unchanged.sleep(1)
    assert unchanged.violation is None


@pytest.mark.slow
@pytest.mark.parametrize("id", UNSAFE)
def test_a_copied_run_passes(id):
    play = run_source(counterexample(id).as_python(), "<copied>")["play"]
    with VirtualCluster() as cluster:
        shown = lesson(LESSON.name, cluster).check(id, play)
    assert shown.outcome == "passed"
    assert "thorough" not in shown.text  # a review has no search


@pytest.mark.slow
@pytest.mark.parametrize(("steps", "mistake"), [(25, None), (26, "too-long")])
def test_the_limit_on_steps(steps, mistake):
    padding = "    run.sleep(0)\n" * (steps - len(counterexample("snapshot").steps))
    verdict = verdict_on(LESSON, "snapshot", LESSON.solution("snapshot").replace("\n", f"\n{padding}", 1))
    assert (verdict.outcome, verdict.mistake) == ("wrong" if mistake else "passed", mistake)


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("id", CHANGES)
def test_a_search_does_not_break_the_unchanged_code(id):
    search(CHANGES[id].network("before"), runs=100).assert_ok()


def one_write_and_two_reads(name, state, event):
    match event:
        case "raise price":
            return name == "east" and not state["results"]
        case "read":
            return name == "west" and len(state["results"]) < 2
        case "price" | "stored", _, number, _:
            return state["doing"] and number == state["round"]  # a kiosk ignores the others
    return True


def two_terms(_name, state, event):
    match event:
        case "timer":
            return state["term"] < 2
        case _, _, term:
            return term >= state["term"]  # a member ignores the others
    return True


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("id", SAFE)
def test_no_reachable_state_breaks_a_safe_change(id):
    change = CHANGES[id]
    bound = {"reads": one_write_and_two_reads, "votes": two_terms, "aborts": lambda *_: True}[id]
    assert Model(change.network("after"), bound).search() > 20

    undermined = replace(change, edits=change.edits | UNDERMINED[id])
    with pytest.raises(AssertionError):
        Model(undermined.network("after"), bound).search()


@pytest.mark.slow
def test_a_search_without_the_requests_gets_no_clean_pass():
    report = explore(CHANGES["members"].network("after"), runs=3)
    assert report.outcome == "passed"
    assert "Warning: These requests were never made: 'grow' at alpha, beta, gamma." in report.note
