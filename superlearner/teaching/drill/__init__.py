"""Drills: the learner breaks their own code with buttons, while customers keep arriving.

A lesson declares its `Drill` as ``DRILL`` in ``drill.py``, and its notebook shows it with ``q.drill(...)``.
"""

from superlearner.teaching.definition.goal import Goal
from superlearner.teaching.drill.declaration import Button, Choice, Drill, Lane, Steps, sold_twice
from superlearner.teaching.drill.evidence import Customer, Press
from superlearner.teaching.drill.run import PATIENCE, Run

__all__ = [
    "PATIENCE",
    "Button",
    "Choice",
    "Customer",
    "Drill",
    "Goal",
    "Lane",
    "Press",
    "Run",
    "Steps",
    "sold_twice",
]
