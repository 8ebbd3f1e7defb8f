"""Measure the speed of a `Network`: ``python tests/benchmarks/protocols.py``.

It prints the messages that lesson 15's voter receives per CPU second, with the lesson's requirements checked after
each step and without them.
"""

import statistics
import time
from dataclasses import replace

from superlearner.teaching.content import election
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.testing import Network, explore

ROUNDS = 3
RUNS = 100


def worked_voter() -> type:
    lesson = find_lesson("15")
    names = run_source(standalone(lesson, "votes"), "<votes>")
    return names[lesson.questions()["votes"].defines]


def messages_per_cpu_second(network: Network) -> float:
    began = time.process_time()
    messages = explore(network, runs=RUNS).coverage.messages
    return messages / (time.process_time() - began)


def main() -> None:
    checked = election.network(worked_voter())
    unchecked = replace(checked, always=(), eventually=(), sometimes=())
    for label, network in {"with requirements": checked, "without": unchecked}.items():
        rate = statistics.median(messages_per_cpu_second(network) for _ in range(ROUNDS))
        print(f"{label:18} {rate:8,.0f} messages per CPU second")


if __name__ == "__main__":
    main()
