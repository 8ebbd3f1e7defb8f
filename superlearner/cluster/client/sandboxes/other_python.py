"""Gives this program's code to a sandbox that another version of Python has stored, and that waits for it."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from superlearner._util.interrupts import suppress_errors
from superlearner.cluster.client.connection.session import Session, Steps
from superlearner.cluster.client.connection.validation import serialized_application
from superlearner.cluster.client.sandboxes.reload_request import can_send, reload_request
from superlearner.core.durability.shards import ShardId, shard_ids
from superlearner.errors import GroupFailed, ReloadFailed, SuperlearnerError
from superlearner.errors.phrases import OTHER_PYTHON, TRIED
from superlearner.errors.sandboxes import is_from_other_python
from superlearner.otp.application import to_send
from superlearner.otp.supervisor import is_behaviour
from superlearner.pickling.classes.identity import Name
from superlearner.pickling.conversion.doubtful_edits import DoubtfulEdits, refuse_unless_accepted
from superlearner.pickling.other_python.by_name import ByName, Unresolved, wanted_names
from superlearner.pickling.other_python.definitions import in_program
from superlearner.pickling.other_python.origin import is_foreign
from superlearner.sandbox.actors.server import setup_of, with_setup
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.payloads.by_value import Handover
from superlearner.sandbox.payloads.sent_sources import with_sources

_TIMEOUT = 60.0
_UNCHANGED = "Nothing was changed: the sandbox keeps everything, and waits."


async def waits_for_code(session: Session, id: str) -> bool:
    """Return whether a sandbox cannot start without its program's code."""
    transport = session.transport
    info = await transport.ask("sandbox", sandbox=id)
    if info.status in ("starting", "restarting"):
        with suppress(SuperlearnerError):  # this waits for the outcome
            await transport.request("command", id, "class_ids", payload.dumps(((), {})), timeout=_TIMEOUT)
        info = await transport.ask("sandbox", sandbox=id)
    return info.status == "failed" and is_from_other_python(info.reason)


class StoredApplication:
    """The application of such a sandbox, with this program's classes."""

    def __init__(self, data: bytes) -> None:
        self._by_name = ByName(in_program, payload.dumps)
        self._loader = self._by_name.new_loader()
        self._loader.open_definitions += 1  # only an actor's arguments have to load
        self.value = self._loader.loads(data)

    def check(self, part: Any, accepted: Sequence[str] = ()) -> None:
        """Raise `Unresolved` or `DoubtfulEdits` unless a part of it is certainly what was stored."""
        by_name = ByName(in_program, payload.dumps)
        by_name.check(part, self._loader)
        refuse_unless_accepted(list(by_name.doubts()), accepted)

    def name_of(self, cls: Any) -> Name | None:
        """Return the name under which a class was stored by value."""
        stored = (self._loader.classes | self._loader.missing_classes).get(cls)
        return None if stored is None else stored.id.name

    def actor_class(self) -> Any:
        """Return the class of its actor, or a stub if this program lacks that; None if it is no actor."""
        if (setup := setup_of(self.value)) is None:
            return None
        missing = self._loader.missing_classes.get(setup.factory)
        return setup.factory if missing is None else missing.stub()


def loaded_by_name(data: bytes) -> Any:
    """Return another Python's application for a comparison; None unless this program has all that it refers to."""
    with suppress_errors(Exception):
        if is_foreign(data):
            stored = StoredApplication(data)
            stored.check(stored.value)
            return stored.value
    return None


@dataclass
class Resumption:
    """Starts waiting sandboxes with `declared`, which is an application or an actor's class."""

    session: Session
    declared: Any
    accepted: Sequence[str]
    #: What this program has found for the names that the sandboxes have asked for.
    _definitions: dict[Name, list[Any]] = field(default_factory=dict)

    def run(self, id: str, *, is_trial: bool = False) -> Steps[bool]:
        """Convert a sandbox, or only try that; return whether it runs. Only its host knows which names it needs."""
        stored = StoredApplication((yield self.session.transport.ask("application", sandbox=id)))
        new = self._application(id, stored)
        plain = serialized_application(new)
        body = reload_request(new, ())  # in case another program has converted it meanwhile
        while True:
            handover = Handover(self._definitions, tuple(self.accepted), is_trial)
            application = with_sources(handover.after(plain, serialized_application))
            try:
                yield self.session.transport.ask(
                    "reload", sandbox=id, body=body, application=application, timeout=_TIMEOUT
                )
            except GroupFailed as error:
                if not is_from_other_python(str(error.reason)):
                    raise
                return False  # it has the new code, and waits for another member of its group
            except ReloadFailed as error:
                reason = str(error.reason)
                if is_trial and reason.endswith(TRIED):
                    return False
                if not (wanted := wanted_names(reason) - self._definitions.keys()):
                    raise _refusal(id, reason.partition(f"{OTHER_PYTHON}, and ")[2] or reason) from None
                self._definitions |= {name: list(filter(can_send, in_program(name))) for name in wanted}
            else:
                return True

    def try_later_shards(self, id: str) -> Steps[None]:
        """Raise if a shard after this one would refuse the code. Once converted, a shard needs this Python."""
        if (current := ShardId.parse(id)) is not None:
            for shard in map(str, shard_ids(current.collection, current.shards)[current.number + 1 :]):
                if (yield waits_for_code(self.session, shard)):
                    yield from self.run(shard, is_trial=True)

    def _application(self, id: str, stored: StoredApplication) -> Any:
        """Return the application to send. An actor keeps the id of its process, and its options."""
        declared = setup_of(self.declared)
        old = setup_of(stored.value)
        is_class = isinstance(self.declared, type) and not is_behaviour(self.declared)
        if old is None or (declared is None and not is_class):
            return to_send(self.declared)

        factory = self.declared if declared is None else declared.factory
        if isinstance(factory, type) and (name := stored.name_of(old.factory)):
            self._definitions[name] = [factory]
        if declared is not None:
            return with_setup(stored.value, factory=factory, args=declared.args, kwargs=declared.kwargs)
        try:
            stored.check((old.args, old.kwargs), self.accepted)
        except (Unresolved, DoubtfulEdits) as error:
            remedy = 'Declare it with its arguments and if_exists="reload"'
            raise _refusal(id, f"in the arguments of its __init__, {error}. {remedy}") from None
        return with_setup(stored.value, factory=factory)


def _refusal(id: str, reason: str) -> ReloadFailed:
    error = ReloadFailed(id, reason)
    error.template = (
        "The state of {id!q} comes from another version of Python, and was not converted: {reason!w}."
    )
    error.advice = _UNCHANGED
    return error
