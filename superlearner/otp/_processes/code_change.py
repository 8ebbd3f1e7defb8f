"""What reloads and restores have in common when they give a GenServer's state to another version."""

from superlearner.core.durability.state_versions import StateVersion
from superlearner.errors.phrases import UNFIT, UNFIT_AFTER_RELOAD
from superlearner.otp.genserver import GenServer
from superlearner.otp.messages import Exit, one_line
from superlearner.pickling.classes.successors import has_arrived


def converts(cls: type[GenServer]) -> bool:
    """Return whether a class implements `code_change`."""
    return cls.code_change is not GenServer.code_change


def why_unfit(version: StateVersion, cls: type[GenServer]) -> str | None:
    """Return why a class would misread a state with this history; None if it may take it."""
    if converts(cls) or cls.version not in version.converted_from:
        return None
    return (
        f"its state was converted from version {cls.version!r} to {version.current!r}, "
        f"and {cls.__name__} has version {cls.version!r} but no code_change to convert it back"
    )


def why_doubtful(stored: StateVersion, cls: type[GenServer]) -> str | None:
    """Return why a class may misread a checkpoint although it has the same version; None if nothing suggests that."""
    name = cls.__name__
    if converts(cls) and stored.saved_without_code_change:
        return f"{name}.code_change is new, and would not run on this state. Give {name} a new version"
    if not converts(cls) and stored.ambiguous:
        return (
            f"{name} may misread a state that code_change converted without a new version. Give {name} a new "
            "version, with a code_change if it expects the earlier form"
        )
    return None


def refusal(why: str, server: type | None = None) -> Exit:
    """Return the exit of a server whose classes do not fit its checkpoint. Its sandbox fails, and keeps that.

    If the `server` was pickled by value, no installation can fix it, so the reason shows that it needs a reload.
    """
    phrase = UNFIT_AFTER_RELOAD if server is not None and has_arrived(server) else UNFIT
    return Exit(f"{phrase}: {why}")


def unfit_objects(error: Exception) -> Exit:
    """Return the exit of a server whose checkpoint has objects from before a reload, which could not be converted."""
    remedy = "Convert them in a __setstate__, or in a code_change with a new version"
    return Exit(f"{UNFIT_AFTER_RELOAD}, and the stored objects do not fit: {one_line(error)}. {remedy}")


def after_code_change(version: StateVersion, cls: type[GenServer]) -> StateVersion:
    """Return the history of a state that has passed through the `code_change` of a class."""
    return version.converted_to(cls.version) if converts(cls) else version.kept_by(cls.version)
