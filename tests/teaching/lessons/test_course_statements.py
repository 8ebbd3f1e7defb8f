"""What the lessons and the manual say about the course: plans, durations, terms, and claims that need a condition."""

import heapq
import random
import re
from dataclasses import replace
from math import inf
from pathlib import Path

import pytest

from superlearner.teaching.definition.course import PART_FOUR, RAFT_ROUTE, SERVICE
from superlearner.teaching.definition.exercise_script import worked_solution
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.definition.lesson_metadata import topics_and_minutes

ROOT = Path(__file__).parents[3]
DOCS = ROOT / "docs"
PART_TWO = [SERVICE, *map(str, range(13, 19))]
PART_THREE = [str(number) for number in range(19, 26)]
PLAN = re.compile(r"<details><summary>Need a plan\?</summary>\n\n1\. .*?\n\n</details>", re.DOTALL)


def text_of(name: str) -> str:
    return find_lesson(name, ROOT).text()


def notes_of(name: str) -> str:
    return (DOCS / "notes" / f"{find_lesson(name, ROOT).name}.md").read_text("utf-8")


def minutes_of(name: str) -> int:
    _, minutes = topics_and_minutes(find_lesson(name, ROOT))
    return minutes


def unwrapped(text: str) -> str:
    return " ".join(text.split())


@pytest.mark.parametrize("name", PART_TWO + PART_THREE)
def test_the_steps_of_every_exercise_are_folded(name):
    *before_exercises, _ = text_of(name).split(":tags: [exercise-")
    assert before_exercises
    for text in before_exercises:
        _, task = text.split("### Write it")
        in_view, plans = PLAN.subn("", task)
        assert plans == 1
        assert not re.search(r"^(\d\. |Start with)", in_view, re.MULTILINE)


@pytest.mark.parametrize("name", PART_TWO + PART_THREE)
def test_the_timing_for_teachers_adds_up_to_the_duration(name):
    timing = notes_of(name).partition("## Timing")[2].partition("\n## ")[0]
    minutes = re.findall(r"\| (\d+) \|$", timing, re.MULTILINE)
    assert sum(map(int, minutes)) == minutes_of(name)


@pytest.mark.parametrize("page", ["docs/lessons.md", "lessons/00_start_here/lesson.md"])
def test_part_three_takes_as_long_as_announced(page):
    stated = re.search(r"takes\s([\d.]+) to ([\d.]+) hours", (ROOT / page).read_text("utf-8"))
    hours = [minutes_of(name) / 60 for name in PART_THREE]
    assert float(stated[1]) <= min(hours)
    assert max(hours) <= float(stated[2])


def test_each_part_takes_as_long_as_announced():
    stated = re.search(r"\*\*Time\.\*\*.*", (DOCS / "install.md").read_text("utf-8"))[0]
    parts = [map(str, range(1, 13)), PART_TWO, PART_THREE, PART_FOUR]
    hours = [sum(map(minutes_of, names)) / 60 for names in parts]
    assert list(map(int, re.findall(r"\d+", stated))) == list(map(round, [sum(hours), *hours]))


def test_both_term_plans_include_the_classic_problems():
    plans = re.findall(r"^\| Week .*\n(?:\|.*\n)+", (DOCS / "teaching.md").read_text("utf-8"), re.MULTILINE)
    assert ["`classics`" in plan for plan in plans] == [True, True]


@pytest.mark.slow
def test_the_glossary_names_lessons_that_use_its_terms():
    _, table = (DOCS / "glossary.md").read_text("utf-8").split("|---|---|---|\n")
    for row in table.splitlines():
        term, _, names = row.strip("| ").split(" | ")
        for name in names.split(", "):
            assert term.lower() in unwrapped(text_of(name)).lower(), f"{term} is not in lesson {name}"


@pytest.mark.parametrize(
    ("name", "condition"),
    [
        ("10", "a lease assumes that *clock drift* is bounded"),
        ("11", "that assumes bounded clock drift"),
        ("15", "If all running nodes can reach each other"),
        ("15", "simpler than in the Raft paper"),
        ("20", "It takes all three"),
        ("21", "our simplification"),
        ("22", "our simplification"),
        ("classics", "each key is written only once"),
        ("classics", "unsigned messages that arrive within a known time"),
    ],
)
def test_a_claim_keeps_the_condition_that_makes_it_true(name, condition):
    assert condition in unwrapped(text_of(name))


def test_one_broken_link_leaves_an_old_leader_as_lesson_15_says():
    def link(source, target, _random, now):
        return inf if now > 2 and {source, target} == {"alpha", "beta"} else 0

    lesson = find_lesson("15", ROOT)
    exercise = lesson.questions()["votes"]
    run = replace(exercise.network(worked_solution(lesson, exercise)), link=link).run(seed=0)
    run.timeout("alpha")
    run.sleep(8)
    assert run.ask("alpha", "status") == (1, "alpha")
    assert run.ask("gamma", "status") == (2, "beta")


def exam_server_recovers(longest_wait: float) -> bool:
    """Play the server of lesson 14's exam question for five minutes; return whether it then replies in time."""
    chance = random.Random(0)
    backlog = [(0.0, 1)] * 440
    attempts = backlog + [(call / 60, 1) for call in range(60 * 300)]
    free_at = 0.0
    while attempts and attempts[0][0] < 300:
        sent, number = heapq.heappop(attempts)
        free_at = max(free_at, sent) + 1 / 100
        if free_at - sent > 1 and number < 3:
            wait = chance.uniform(0, longest_wait * number / 2)
            heapq.heappush(attempts, (sent + 1 + wait, number + 1))
    return free_at < 301


@pytest.mark.slow
def test_the_exam_answer_of_lesson_14_holds_for_the_stated_waits():
    stated = re.search(r"waits of at most (\d+) s", unwrapped(notes_of("14")))
    assert not exam_server_recovers(int(stated[1]))
    assert exam_server_recovers(120)


#: For each term, how an exercise shows that it needs it. A lesson defines a term in italics, or explains it as code.
TERMS = {
    "anti-affinity": "anti.affinity",
    "await call": "await call",
    "backoff": "backoff",
    "cast": r"\bcast",
    "checkpoint": "checkpoint",
    "durable": r"durability|durable\b",
    "epoch": "epoch",
    "failover": "failover|fails? over",
    "fencing": "fenc",
    "handle_info": "handle_info",
    "heartbeat": "heartbeat",
    "idempotency key": "request.id|idempotency key",
    "lease": r"\blease",
    "linearizab": "linearizab",
    "majority": "majorit",
    "migration": "migrat",
    "monitor": "monitor",
    "partition": "partition",
    "pid": r"\bpid",
    "quorum": "quorum",
    "replica": r"replicas?\b",
    "sandbox": "sandbox",
    "scheduler": "scheduler",
    "send_after": "send_after",
    "supervisor": "supervisor",
}


def routes() -> list[list[str]]:
    """Return the numbered lessons of each recommended route, in the order in which it reaches them."""
    found = [[str(number) for number in range(1, 26)], list(RAFT_ROUTE), [*"123456", SERVICE, "17"]]
    for plan in re.findall(
        r"^\| Week .*\n(?:\|.*\n)+", (DOCS / "teaching.md").read_text("utf-8"), re.MULTILINE
    ):
        work = " ".join(cell for row in plan.splitlines()[2:] for cell in row.split("|")[3:-3])
        found.append(list(dict.fromkeys(re.findall(r"\b\d\d?\b(?! minutes)", work))))
    return found


@pytest.mark.parametrize("route", routes(), ids=["in order", "Raft", "developers", "term", "protocols"])
def test_every_route_defines_a_term_before_an_exercise_needs_it(route):
    read = ""
    undefined = set()
    for name in route:
        for section in re.split(r"^## ", text_of(name), flags=re.MULTILINE):
            task, tag, rest = section.partition(":tags: [exercise-")
            read += re.sub(r"```.*?(```|\Z)", "", task, flags=re.DOTALL)
            if not tag:
                continue
            exercise = task + rest.partition("```")[0]
            for term, use in TERMS.items():
                mark = "`" if term in {"await call", "handle_info", "send_after"} else r"\*"
                definition = rf"(?<!\w){mark}(?!\s)[\w\s-]*\b{term}"
                if re.search(use, exercise, re.IGNORECASE) and not re.search(definition, read, re.IGNORECASE):
                    undefined.add((name, term))
    assert not undefined


@pytest.mark.parametrize("name", [str(number) for number in range(1, 13)])
def test_lessons_call_the_scheduler_what_the_pictures_do(name):
    text = re.sub(r"<a\s.*?</a>", "", text_of(name), flags=re.DOTALL)
    assert "control plane" not in unwrapped(text).lower()
