"""Runs by hand without a browser: the buttons are words, such as ``Kill alpha``.

``python -m tests.support.teaching.live_kit 100`` presses random buttons in that many simulated runs of the worked
solutions, and prints their verdicts.
"""

import random
import sys
from contextlib import contextmanager

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.protocols.live_verdict import judge
from superlearner.teaching.questions import Questions
from superlearner.teaching.questions.live_runs import LessonProtocol
from superlearner.testing import VirtualCluster

FINALES = [
    ("21", "backtrack"),
    ("15", "restart"),
    ("19", "board"),
    ("20", "set"),
    ("20", "gossip"),
    ("22", "snapshots"),
    ("23", "restart"),
    ("24", "recovery"),
    ("24", "saga"),
    ("25", "serializable"),
    ("design_failover", "budget"),
]
BUTTONS = {
    "Kill": ("killed", True),
    "Restart": ("killed", False),
    "Freeze": ("frozen", True),
    "Thaw": ("frozen", False),
    "Cut off": ("cut off", True),
    "Heal": ("cut off", False),
}


def subject_of(cluster, lesson, about, given=None):
    context = Questions(find_lesson(lesson), Progress(), cluster)._context
    return LessonProtocol(context, context.question(about), given)


@contextmanager
def started(subject):
    run = subject.start()
    with run.live:
        subject.cluster.sleep(2)
        yield run


def press(run, *labels, pause=2):
    """Press buttons at a person's speed."""
    for label in labels:
        if label in run.buttons:
            run.press(label)
        else:
            button, _, name = label.rpartition(" ")
            fault, active = BUTTONS[button]
            run.set_fault(name, fault, active=active)
        run.cluster.sleep(pause)


def rows(run):
    """Return the text of each row that the panel shows now."""
    grid = run.film.scenes[-1]["grid"]
    return {row["label"]: text for row, text in zip(grid["rows"], grid["text"], strict=True)}


def leaders(run):
    return [name for name, text in rows(run).items() if "(leads" in text]


def finish(run):
    return judge(run, "run", by_hand=True)


def press_at_random(subject, seed):
    """Return the verdict of a run, which may end with any faults, and its film."""
    chance = random.Random(seed)
    with started(subject) as run:
        for _ in range(chance.randint(4, 14)):
            kind = chance.random()
            if kind < 0.1:
                run.pause = None if run.pause else 1.2
            elif kind < 0.45 and run.buttons:
                run.press(chance.choice(list(run.buttons)))
            else:
                name = chance.choice(list(run.network.classes))
                fault = chance.choice(run.faults)
                run.set_fault(name, fault, active=fault not in run.live.faults_of(name))
            run.cluster.sleep(chance.choice((0, 0.05, 0.3, 1, 2)))
        return finish(run), run.film


def simulate(lesson, about, seed):
    with VirtualCluster(seed=seed) as cluster:
        return press_at_random(subject_of(cluster, lesson, about), seed)


if __name__ == "__main__":
    for number in range(int(sys.argv[1])):
        finale = FINALES[number % len(FINALES)]
        verdict, _ = simulate(*finale, number)
        print(*finale, f"seed {number}: [{verdict.label or verdict.outcome}] {verdict.message}")  # noqa: T201
