"""Lets a lesson keep a sweep from opening. It is apart from `sweep`, which loads the widgets."""

from collections.abc import Callable

#: `sweep` first calls each of these, which may raise.
sweep_guards: list[Callable[[], None]] = []
