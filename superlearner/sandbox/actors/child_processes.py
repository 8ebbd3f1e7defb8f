"""Explains why `multiprocessing` cannot send a script's code from an actor to a child process."""

import pickle
import traceback

_NOTE = (
    "multiprocessing sends functions and classes to a child process by name, and in an actor, those of a script or "
    "notebook have none. Move them to an installed module. A Process also works with the start method 'fork': "
    "multiprocessing.get_context('fork').Process(...)."
)


def explain_child_process(error: BaseException) -> None:
    """Add a note to the error that `multiprocessing` raises for code that it cannot find by name."""
    if type(error) is not pickle.PicklingError or _NOTE in getattr(error, "__notes__", ()):
        return
    modules = {frame.f_globals.get("__name__") for frame, _ in traceback.walk_tb(error.__traceback__)}
    if "multiprocessing.reduction" in modules:
        error.add_note(_NOTE)
