"""The children and the exits that the supervisors of lesson 13 are tested with."""

import random
from dataclasses import replace

from superlearner.teaching.content.supervisor_rig import SUPERVISOR, Exits, Start, Worker
from superlearner.teaching.grading.seeds import combined, seeded


def simpler(steps):
    """Yield the test without some of its steps or children. The other steps keep their times."""
    start, *later = steps
    for size in (4, 2, 1):
        for first in reversed(range(1, len(steps), size)):
            wait = round(sum(step.wait for step in steps[first - 1 : first + size]), 2)
            yield *steps[: first - 1], replace(steps[first - 1], wait=wait), *steps[first + size :]
    affected = {name for step in later for name in step.names.split()}
    idle = [worker for worker in start.workers if worker.name not in affected]
    for dropped in (idle, *([worker] for worker in idle)):
        if 0 < len(dropped) < len(start.workers):
            yield replace(start, workers=tuple(one for one in start.workers if one not in dropped)), *later


NAMES = ("prices", "seats", "till", "printer", "mailer")
REASONS = (
    "crash",
    "kill",
    "normal",
    "shutdown",
    ("shutdown", "sold out"),
    ("error", 503),
    "timeout",
    7,
    {"code": 503},
)
#: Failures that resemble a clean exit.
LOOKALIKES = (("normal", "sold out"), ("error", "shutdown"), "shutdown failed")
SHUT_DOWN = Exits(SUPERVISOR, "shutdown")
PARENT_FAILS = Exits(SUPERVISOR, "out of memory")
PLAIN = tuple(map(Worker, NAMES[:3]))
#: Later children need longer to clean up, so they exit first only if the supervisor waits for each.
SLOW = tuple(Worker(name, cleanup=0.02 * place) for place, name in enumerate(NAMES[:3], 1))
STUCK = (SLOW[0], Worker("seats", cleanup=60, shutdown=0.15), Worker("till", cleanup=0.2, shutdown=0.3))
#: Each child cleans up within its own shutdown time, but a shared deadline is too short for two.
PUNCTUAL = tuple(Worker(name, cleanup=0.2, shutdown=0.3) for name in NAMES[:3])
#: Another child dies while the printer is being stopped.
OVERLAP = (
    Start((*SLOW, Worker("printer", cleanup=0.2)), wait=0.2),
    Exits(SUPERVISOR, "shutdown", wait=0.1),
    Exits("seats", "kill"),
)
#: The till needs slightly longer than its shutdown time, so it is killed only if that limit is enforced.
OVERDUE = (*SLOW[:2], Worker("till", cleanup=0.4, shutdown=0.3))


def every_reason(restart, strategy="one_for_one", limit=()):
    """Give each reason a child of its own."""
    reasons = REASONS + LOOKALIKES if restart == "transient" else REASONS
    workers = tuple(Worker(f"job{number}", restart, cleanup=0.01) for number in range(len(reasons)))
    exits = [Exits(worker.name, reason) for worker, reason in zip(workers, reasons, strict=True)]
    return Start(workers, strategy, limit), *exits, SHUT_DOWN


def random_tests(number, strategy="one_for_one", limits=((),)):
    """Yield tests that combine the conditions of the lesson, with children of every restart type."""
    cases = combined(number, stuck=(False, True), together=(False, True), overlap=(False, True), limit=limits)
    rng = random.Random(seeded(number))
    for case in cases:
        types = rng.sample(["permanent", "permanent", "transient", "transient", "temporary"], 5)
        # No sum of these times falls on the start of a step, where the order of events would be ambiguous.
        cleanups = rng.sample([0, 0.013, 0.031, 0.133, 60 if case["stuck"] else 0.047], 5)
        workers = tuple(map(Worker, NAMES, types, cleanups, rng.choices((0.171, 0.263), k=5), strict=False))
        steps = []
        for _ in range(6):
            first, second = rng.sample(NAMES, 2)
            if case["together"] and rng.random() < 0.4:
                # Only stage three says in which order to handle two exits.
                pair = (first, second) if case["limit"] else sorted((first, second), key=NAMES.index)
                steps.append(Exits(" ".join(pair), "kill"))
            elif case["overlap"] and rng.random() < 0.4:
                steps += [Exits(first, wait=0.1), Exits(second, "kill", wait=0.9)]
            else:
                steps.append(Exits(first, rng.choice(REASONS), rng.choice((1, 1, 2))))
        end = rng.choice((SHUT_DOWN, PARENT_FAILS))
        if case["limit"] and case["together"]:  # the parent's signal may arrive during a restart
            ends = [Exits(NAMES[0], wait=0.1), replace(end, racing=True)]
        elif case["overlap"]:
            ends = [replace(end, wait=0.1), Exits(rng.choice(NAMES), "kill")]
        else:
            ends = [end]
        yield Start(workers, strategy, case["limit"]), *steps, *ends


def random_stage_one_test(number):
    """Return a test of stage one: permanent children that do not trap exits."""
    rng = random.Random(seeded(number))
    alone = [Exits(rng.choice(NAMES), rng.choice(REASONS), 0.5) for _ in range(8)]
    together = [
        Exits(" ".join(sorted(rng.sample(NAMES, count), key=NAMES.index)), "kill", 0.5) for count in (2, 3)
    ]
    return (
        Start(tuple(map(Worker, NAMES))),
        *rng.sample(alone + together, 10),
        Exits(SUPERVISOR, ("shutdown", "closed")),
    )


def crashes(limit, *waits, names=("seats",)):
    """Crash children in turn under ``rest_for_one``; `waits` are the seconds after each crash."""
    exits = [Exits(names[number % len(names)], wait=wait) for number, wait in enumerate(waits)]
    return Start(SLOW, "rest_for_one", limit), *exits, SHUT_DOWN


def numbered(*tests):
    return dict(enumerate(tests, 1))
