"""Measure how soon a check shows a failure: ``python -m tests.benchmarks.headlines [LESSON ...] [--sample N]``.

Each wrong solution of the corpus gets a first check on a simulated cluster, which is stopped at its headline. A check
that has no early headline is timed until its verdict. The times are CPU seconds, so the machine need not be idle.
"""

import argparse
import gc
import random
import time
import warnings
from contextlib import suppress
from pathlib import Path
from statistics import median

from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import Lesson, find_lessons
from superlearner.teaching.grading.interim import Interim
from superlearner.teaching.grading.schedules import likely_runs, run_solution
from superlearner.teaching.grading.trial import STEP_TIMEOUT
from superlearner.testing import VirtualCluster
from superlearner.testing.virtual.runaway_handlers import time_limit
from tests.support.teaching.judge_solution import LESSONS, cell_in, corpus, exercises

TARGET = 2.0
SLOW = 5.0


def seconds_to_headline(lesson: Lesson, path: Path) -> float:
    exercise = exercises(lesson)[path.parent.name]
    given = run_source(standalone(lesson, exercise.id, cell=cell_in(path)), f"<{path.stem}>")[
        exercise.defines
    ]
    shown = []

    def stop(*_: object) -> None:
        shown.append(time.process_time())
        raise KeyboardInterrupt

    gc.collect()
    gc.freeze()  # or else later checks would pay for what earlier ones have cached
    with VirtualCluster() as cluster, time_limit(STEP_TIMEOUT):
        began = time.process_time()
        try:
            run_solution(exercise, given, cluster, interim=Interim(None, likely_runs(exercise), stop))
        except KeyboardInterrupt:
            if not shown:
                raise
        return (shown[0] if shown else time.process_time()) - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("lessons", nargs="*", default=[""], help="the beginnings of their names")
    parser.add_argument("--sample", type=int, help="measure only this many, always the same ones")
    given = parser.parse_args()
    paths = [path for name in given.lessons for path in corpus(name) if path.name.startswith("wrong_")]
    random.Random(0).shuffle(paths)
    lessons = {lesson.name: lesson for lesson in find_lessons(LESSONS)}
    warnings.simplefilter("ignore")  # a solution may leave a file open

    seconds = {}
    with suppress(KeyboardInterrupt):
        for path in paths[: given.sample]:
            name = "/".join(path.with_suffix("").parts[-3:])
            seconds[name] = seconds_to_headline(lessons[path.parts[-3]], path)
            print(f"{seconds[name]:6.2f} s  {name}", flush=True)

    times = sorted(seconds.values())
    within = sum(one <= TARGET for one in times)
    print(f"\nWithin {TARGET:g} s: {within} of {len(times)} ({within / len(times):.1%})")
    print(f"Median {median(times):.2f} s, nine in ten within {times[len(times) * 9 // 10]:.2f} s")
    print(f"Over {SLOW:g} s:")
    for name in sorted(name for name, one in seconds.items() if one > SLOW):
        print(f"{seconds[name]:6.1f} s  {name}")


if __name__ == "__main__":
    main()
