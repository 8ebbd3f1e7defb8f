"""Names the alias with which a checkpoint loads again, after a package has moved or renamed one of its classes."""

import sys
import traceback
from collections.abc import Iterable
from types import ModuleType

from superlearner.pickling.classes.fingerprints import lookup
from superlearner.pickling.classes.identity import Name


def remedy_for_missing(error: Exception, stored: Iterable[Name]) -> str | None:
    """Return what to do if unpickling has not found a class; `stored` names some of those in the pickle."""
    *_, (frame, _) = traceback.walk_tb(error.__traceback__)
    if not str(frame.f_globals.get("__name__")).startswith(("superlearner.", "importlib")):
        return None  # the application's own code has raised it
    match error:
        case AttributeError(obj=ModuleType(__name__=module), name=str(name)):
            missing = [(module, name)]
        case ModuleNotFoundError(name=str(module)) if "." in module:
            missing = [
                (own, name.partition(".")[0]) for own, name in stored if f"{own}.".startswith(f"{module}.")
            ]
        case _:
            return None
    aliases = [f"`{_alias(*name)}` in the module {name[0]}" for name in sorted(set(missing))]
    return (
        "Install the version that stored the state, or add an alias for each class that it refers to: "
        f"{', and '.join(aliases) or f'a module {module} that imports them'}"
    )


def _alias(module: str, name: str) -> str:
    """Return an import if one class of the same package has that name."""
    package = module.partition(".")[0]
    siblings = [other for other in list(sys.modules) if other.partition(".")[0] == package]
    homes = {found.__module__ for other in siblings if isinstance(found := lookup(other, name), type)}
    return f"from {homes.pop()} import {name}" if len(homes) == 1 else f"{name} = NewName"
