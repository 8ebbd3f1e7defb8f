"""Finds a new ``__setstate__`` that would convert its objects again at the next restart or migration.

It loads a copy of the converted state, as a restore would, and compares the attributes. Those that also differ between
two such copies, as a time does, are ignored.
"""

import inspect
import subprocess
import threading
import traceback
from collections.abc import Collection, Iterator
from multiprocessing.process import BaseProcess
from typing import Any

from superlearner._util.cpython_compat.stdlib import thread_target
from superlearner.pickling.classes.class_state import content_hash
from superlearner.pickling.classes.successors import Successors
from superlearner.pickling.conversion.copier import Copier
from superlearner.pickling.conversion.doubtful_edits import Doubt
from superlearner.pickling.conversion.pinning import Contents, Pins
from superlearner.pickling.conversion.plain_data import data_in, is_data
from superlearner.pickling.conversion.survey import Survey

_WORKERS = (threading.Thread, subprocess.Popen, BaseProcess)
#: By class and attribute: a hash of the values in all objects.
_Hashes = dict[tuple[type, str], bytes]


def repeated_conversions(state: Any, classes: Collection[type]) -> Iterator[Doubt]:
    """Yield a doubt for each of these classes whose ``__setstate__`` changes or rejects its own result."""
    if not classes:
        return
    survey = Survey(state, Successors())
    survey.add_classes({cls: cls for cls in classes})
    if _has_workers(survey):
        return  # a hook may have started them, and nothing would stop those of the copies

    try:
        copies = _load_again(survey)
        originals = [survey.objects[key] for key in copies]
        once = _hashes(originals)
        twice = _hashes(list(copies.values()))
        if once == twice:
            return
        control = _hashes(list(_load_again(survey).values()))
    except Exception as error:  # unless a hook has raised it, the state does not pass through pickle
        yield from (
            _doubt(cls, f"raises {type(error).__name__}") for cls in classes if _has_raised(cls, error)
        )
        return

    changed = [key for key in once | twice if once.get(key) != twice.get(key) == control.get(key)]
    for cls in classes:
        if names := [name for owner, name in changed if owner is cls]:
            yield _doubt(cls, f"changes {', '.join(names)} again")


def _has_workers(survey: Survey) -> bool:
    """Return whether a state holds a thread or a process, or a thread runs a method of an object with such a hook."""
    owners = (getattr(thread_target(thread), "__self__", None) for thread in threading.enumerate())
    if any(type(owner) in survey.classes and id(owner) in survey.objects for owner in owners):
        return True
    return any(issubclass(type(obj), _WORKERS) for obj in survey.objects.values())


def _doubt(cls: type, outcome: str) -> Doubt:
    name = cls.__name__
    return Doubt(
        name,
        f"{name}.__setstate__ {outcome} when it gets its own result, as it would in each restart or migration",
        f"Let {name}.__setstate__ recognise a converted state, for example by giving the attribute a new name.",
    )


def _load_again(survey: Survey) -> dict[int, Any]:
    """Return a copy of each object with such a hook, by the id of the original, which stays as it is."""
    pins = Pins(survey)
    affected = survey.with_holders(survey.stale)
    affected |= data_in(survey.state, is_data, survey, pins, affected)
    _, pairs = Copier(survey, {key for key in affected if pins.can_copy(survey.objects[key])}, set()).run()
    return {id(old): new for old, new in pairs if type(old) in survey.classes}


def _hashes(objects: list[Any]) -> _Hashes:
    """Hash all values of an attribute together, so that what they share is visited once."""
    values: dict[tuple[type, str], list[Any]] = {}
    for obj in objects:
        attributes, slots, items = Contents.of(obj)
        for name, value in (attributes | slots | {"its items": items}).items():
            values.setdefault((type(obj), name), []).append(value)
    return {key: content_hash(found) for key, found in values.items()}


def _has_raised(cls: Any, error: Exception) -> bool:
    code = getattr(inspect.unwrap(cls.__setstate__), "__code__", None)
    return any(frame.f_code is code for frame, _ in traceback.walk_tb(error.__traceback__))
