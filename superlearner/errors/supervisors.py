"""Errors of managing a supervisor's children."""

from typing import Any

from superlearner.errors.base import (
    SuperlearnerError,
    with_fields,
)


@with_fields
class AlreadyStarted(SuperlearnerError):
    """A child with that id, or a process with that name, is already running."""

    code = "already_started"
    template = "It is already running as {pid}."
    advice = "Use it, or terminate it first."

    #: Its pid.
    pid: Any = None


@with_fields
class AlreadyPresent(SuperlearnerError):
    """The supervisor already has a child with that id, which is not running."""

    code = "already_present"
    template = "The supervisor already has a child {id!r}, which is not running."
    advice = "Use restart_child(), or delete_child() before starting another."
    plain_advice = "Restart that child, or delete it before starting another."

    #: The child's id.
    id: Any = None


@with_fields
class ChildRunning(SuperlearnerError):
    """The operation requires a child that is not running."""

    code = "child_running"
    template = "The child {id!r} is running."
    advice = "Call terminate_child() first."
    plain_advice = "Terminate the child first."

    #: The child's id.
    id: Any = None


@with_fields
class ChildNotFound(SuperlearnerError):
    """The supervisor has no such child."""

    code = "child_not_found"
    template = "The supervisor has no child {id!q}."
    advice = "Use which_children() to list its children."
    plain_advice = "List the supervisor's children."

    #: The requested id or pid.
    id: Any = None


@with_fields
class MaxChildren(SuperlearnerError):
    """A dynamic supervisor is full."""

    code = "max_children"
    template = "The supervisor has reached its limit of {limit} children."
    advice = "Terminate a child, or increase max_children."

    #: Its ``max_children``.
    limit: int | None = None
