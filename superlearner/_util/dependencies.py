"""Compares the installed dependencies with the versions that this package requires.

pip enforces those versions, but conda, ``--no-deps`` and a later installation of another package do not.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from superlearner._util.install_command import install_command
from superlearner.errors import Unsupported


class Dependency(NamedTuple):
    """A package that the library or the lab needs."""

    name: str
    #: The allowed versions, such as ``>=6.6``.
    required: str
    #: Its version; empty if it is missing.
    installed: str
    is_satisfied: bool
    #: ``lab``, or empty if the library itself needs it.
    extra: str


def dependencies() -> Iterator[Dependency]:
    """Yield each dependency; raise `PackageNotFoundError` if superlearner itself is not installed."""
    from importlib import metadata

    from packaging.requirements import Requirement

    for requirement in map(Requirement, metadata.requires("superlearner") or []):
        marker = requirement.marker
        extras = [extra for extra in ("", "lab") if marker is None or marker.evaluate({"extra": extra})]
        if not extras:
            continue
        try:
            version = metadata.version(requirement.name)
        except metadata.PackageNotFoundError:
            version = ""
        is_satisfied = bool(version) and requirement.specifier.contains(version, prereleases=True)
        yield Dependency(requirement.name, str(requirement.specifier), version, is_satisfied, extras[0])


@contextmanager
def naming_old_dependencies() -> Iterator[None]:
    """If the block fails as it would on a changed API, and a dependency is too old, raise `Unsupported` instead.

    Versions are compared only after a failure: that costs a start nothing, and refuses no environment that works.
    """
    try:
        yield
    except (AttributeError, ImportError, TypeError) as error:
        if not (old := _too_old()):
            raise
        named = "; ".join(f"{one.name}{one.required}, but {one.installed} is installed" for one in old)
        raise Unsupported(
            f"superlearner failed ({type(error).__name__}: {error}). It requires {named}. "
            f"Run `{install_command()}`, and restart Python."
        ) from error


def _too_old() -> list[Dependency]:
    try:
        return [one for one in dependencies() if one.installed and not one.is_satisfied and not one.extra]
    except ImportError:  # without metadata or `packaging`, the original error is all that is known
        return []
