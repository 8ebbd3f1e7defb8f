"""The version of a GenServer's state, and the versions that it had before."""

from typing import Any, NamedTuple


class StateVersion(NamedTuple):
    """Which values of ``GenServer.version`` a state fits. They are only compared for equality.

    >>> cents = StateVersion("euros").kept_by("euros, patched").converted_to("cents")
    >>> cents.converted_from
    ('euros', 'euros, patched')
    >>> cents.kept_by("cents, patched").fits("cents")
    True
    """

    current: Any
    #: The other versions that have used the state since its last conversion.
    compatible: tuple[Any, ...] = ()
    #: The versions that used it before a conversion, and would misread it now.
    converted_from: tuple[Any, ...] = ()
    #: Whether a class without ``code_change`` used the state before a conversion, under the current version.
    ambiguous: bool = False
    #: In a checkpoint: whether the class that saved the state had no ``code_change``.
    saved_without_code_change: bool = False

    def is_current(self, version: Any) -> bool:
        """Return whether the state has this version."""
        return version is self.current or bool(version == self.current)

    def fits(self, version: Any) -> bool:
        """Return whether this version has used the state in its present form."""
        return self.is_current(version) or version in self.compatible

    def kept_by(self, version: Any) -> StateVersion:
        """Return the history after `version` has taken over the state as it is."""
        return StateVersion(version, _without(version, *self.compatible, self.current), self.converted_from)

    def converted_to(self, version: Any) -> StateVersion:
        """Return the history after the ``code_change`` of `version` has converted the state."""
        return StateVersion(
            version, (), _without(version, *self.converted_from, *self.compatible, self.current)
        )


def _without(version: Any, *versions: Any) -> tuple[Any, ...]:
    return tuple(other for other in versions if other != version)
