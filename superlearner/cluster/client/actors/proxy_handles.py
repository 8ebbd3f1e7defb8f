"""Lets an actor's proxy stand for the handle of its sandbox."""

from typing import Any

from superlearner.cluster.client.actors.proxy import Actor
from superlearner.cluster.client.actors.session_calls import SessionCalls


def handle_of(subject: Any) -> Any:
    """Return the handle of a proxy's sandbox, over the proxy's connection; any other value unchanged."""
    if isinstance(subject, Actor) and isinstance(calls := subject._route(), SessionCalls):  # noqa: SLF001
        return calls.session.manager._handle_class(calls.session, subject.__sandbox__().id)  # noqa: SLF001
    return subject
