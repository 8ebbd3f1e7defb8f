"""The failed calls that one actor holds; see `superlearner.core.durability.failed_calls`."""

import bisect
import uuid
from collections import OrderedDict
from collections.abc import Iterable
from functools import partial
from typing import Any, NamedTuple

from superlearner.core.durability import stored_calls
from superlearner.core.durability.failed_calls import (
    MAX_TRACEBACKS,
    PAGE_BYTES,
    FailedRecord,
    Page,
    PageRequest,
    Past,
    next_position,
    shortened_traceback,
)
from superlearner.core.durability.shards import Entities, plain_name, without_keys
from superlearner.core.durability.stored_calls import TimerKey
from superlearner.pickling.conversion.conversion import Conversion
from superlearner.pickling.objects.durable_dict import DurableDict, peek
from superlearner.sandbox.actors.stored_calls.stored_arguments import call_text, converted_if_possible
from superlearner.sandbox.calls.call_texts import entities_of
from superlearner.sandbox.payloads.payload import cut

#: Each `FailedRecord` as a plain tuple, by id, oldest first.
Table = DurableDict[str, tuple[Any, ...]]
#: Maximum length of a failed call's error.
_MAX_ERROR = 500
_NO_ROOM = "The traceback was not kept, as this actor holds too many. Its log may still have it."


class FailingCall(NamedTuple):
    """A stored call or a timer that is about to be kept."""

    sender: str
    receiver: str
    method: str
    arguments: bytes
    past: Past

    def for_alert(self) -> str:
        """Name it without its arguments."""
        entities = entities_of(self.arguments)
        method = entities.method(self.method)
        if self.past.step:
            return f"its step from {self.past.step}() to {method}()"
        if self.past.is_timer:
            return f"its timer for {method}()"
        return f"a stored call of {method}() from {entities.sender or repr(self.sender)}"

    def for_log(self) -> str:
        """Name it with its arguments, at the beginning of a sentence."""
        text = call_text(self.method, self.arguments)
        if self.past.step:
            return f"The step for {text}"
        sender = entities_of(self.arguments).sender or self.sender
        return f"The timer for {text}" if self.past.is_timer else f"The stored call {text} from {sender}"


class FailedTable:
    """The table and its size. Only the event loop may change it."""

    def __init__(self, table: Table | None = None) -> None:
        #: None until the first failure, so that other actors do not pay for one.
        self.table = table
        #: The total length of the arguments, and of the tracebacks.
        self._size = 0
        self._traceback_size = 0
        #: The ids of the timers, oldest first, each with the text of its entity, which is empty in an actor.
        self._timers: OrderedDict[str, str] = OrderedDict()
        #: For cancelling: the id of each timer by its key, and the keys by entity.
        self._timer_ids: dict[TimerKey, str] = {}
        self._timers_of: dict[str, set[TimerKey]] = {}
        #: The id of each chain's only failed timer.
        self._chains: dict[str, str] = {}
        #: For filtering: the entities of each call that has any, by its id.
        self._entities: dict[str, Entities] = {}
        #: The highest position so far, even if that call has left.
        self._last_position = 0
        for id in table or ():
            self._note(self._get(id))

    def __len__(self) -> int:
        return len(self.table or ())

    def _get(self, id: str) -> FailedRecord:
        assert self.table is not None
        return FailedRecord(*peek(self.table, id))

    @property
    def newest(self) -> str:
        """The id of the newest call; empty if there is none."""
        return next(reversed(self.table), "") if self.table else ""

    def _note(self, record: FailedRecord) -> None:
        self._last_position = record.position
        self._size += len(record.arguments)
        self._traceback_size += len(record.traceback)
        entities = entities_of(record.arguments)
        if any(entities):
            self._entities[record.id] = entities
        past = Past(*record.past)
        if past.is_timer:
            entity = self._timers[record.id] = entities.receiver
            if past.chain:
                self._chains[past.chain] = record.id
            if past.timer is not None:
                self._timer_ids[past.timer] = record.id
                self._timers_of.setdefault(entity, set()).add(past.timer)

    def add(
        self,
        call: FailingCall,
        error: str,
        at: float,
        *,
        traceback: str = "",
        may_have_run: bool = False,
        misfit: str = "",
    ) -> FailedRecord | None:
        """Keep a call; see `FailedRecord`. Return the call of the same chain that it replaces, if any."""
        if (replaced := self.take(self._chains.get(call.past.chain, ""))) is not None:
            call = call._replace(past=call.past.in_place_of(Past(*replaced.past)))
        if traceback and self._traceback_size >= MAX_TRACEBACKS:
            traceback = _NO_ROOM
        record = FailedRecord(
            id=uuid.uuid4().hex[-16:],
            position=next_position(self._last_position, at),
            sender=call.sender,
            receiver=call.receiver,
            method=call.method,
            arguments=call.arguments,
            error=cut(_encodable(error), _MAX_ERROR),
            at=at,
            may_have_run=may_have_run,
            traceback=_encodable(shortened_traceback(traceback)),
            past=tuple(call.past),
            misfit=misfit,
        )
        if self.table is None:
            self.table = DurableDict()
        self.table[record.id] = tuple(record)
        self._note(record)
        return replaced

    def take(self, id: str) -> FailedRecord | None:
        """Remove and return a call; None if it is not here."""
        if self.table is None or id not in self.table:
            return None
        record = FailedRecord(*self.table.pop(id))
        self._size -= len(record.arguments)
        self._traceback_size -= len(record.traceback)
        self._entities.pop(id, None)
        entity = self._timers.pop(id, "")
        past = Past(*record.past)
        self._chains.pop(past.chain, None)
        timer = past.timer
        if timer is not None and timer in self._timer_ids:
            del self._timer_ids[timer]
            self._timers_of[entity].remove(timer)
            if not self._timers_of[entity]:
                del self._timers_of[entity]
        return record

    def take_timer(self, timer: TimerKey) -> FailedRecord | None:
        """Remove and return the call of a timer; None if it is not here."""
        return self.take(self._timer_ids.get(timer, ""))

    def timers_of(self, entity: str) -> list[TimerKey]:
        """Return the failed timers of the entity with this text."""
        return sorted(self._timers_of.get(entity, ()))

    def evict(self) -> list[FailedRecord]:
        """Remove and return the oldest calls beyond the limits; timers first, which the actor itself has set.

        A new call that exceeds the limit on its own displaces no other.
        """
        evicted = []
        if self.table and stored_calls.is_full(1, len(self._get(self.newest).arguments)):
            evicted.append(self._get(self.newest))
            self.take(self.newest)
        while self.table and stored_calls.is_full(len(self), self._size):
            evicted.append(self._get(next(iter(self._timers or self.table))))
            self.take(evicted[-1].id)
        return evicted

    def page(self, request: PageRequest) -> Page:
        """Return the requested calls. This only reads, as it may run in a signal handler."""
        ids = list(self.table or ())
        if (wanted := request.entities) is not None:
            ids = [id for id in ids if id in self._entities and self._entities[id].include(wanted)]
        end = min(request.end, self._last_position)
        first, stop = (
            bisect.bisect_right(ids, position, key=lambda one: self._get(one).position)
            for position in (request.after, end)
        )
        ids = ids[first:stop]
        records = []
        size = 0
        for id in ids[: request.limit]:
            record = _with_entities(self._get(id), shows_keys=request.max_size != 0)
            if request.max_size is not None and len(record.arguments) > request.max_size:
                record = record._replace(arguments=b"")
            if request.max_size == 0:
                record = record._replace(traceback="")
            records.append(record)
            size += len(record.arguments) + len(record.traceback)
            if size >= PAGE_BYTES:
                break
        return Page(records, len(ids) - len(records), end)

    def arguments(self) -> dict[str, bytes]:
        """Return the arguments of each call, by id."""
        return {id: self._get(id).arguments for id in self.table or ()}

    def convert(self, conversion: Conversion) -> None:
        """Convert the arguments to the classes of a reload, and mark the calls whose arguments do not fit."""
        fitting, misfits = converted_if_possible(self.arguments(), conversion)
        conversion.on_undo.append(partial(self._update, [self._get(id) for id in (*fitting, *misfits)]))
        self._update(self._get(id)._replace(arguments=new, misfit="") for id, new in fitting.items())
        self._update(
            self._get(id)._replace(misfit=cut(_encodable(why), _MAX_ERROR)) for id, why in misfits.items()
        )

    def _update(self, records: Iterable[FailedRecord]) -> None:
        """Replace those of these calls that are still here."""
        for record in records:
            if self.table is not None and record.id in self.table:
                self._size += len(record.arguments) - len(self._get(record.id).arguments)
                self.table[record.id] = tuple(record)


def _with_entities(record: FailedRecord, *, shows_keys: bool) -> FailedRecord:
    """Return a call for a listing, with entities in place of their shards."""
    receiver, sender = entities = entities_of(record.arguments)
    if not any(entities):
        return record
    if Past(*record.past).is_timer:
        sender = receiver
    shown = str if shows_keys else without_keys
    return record._replace(
        sender=shown(sender or record.sender),
        receiver=shown(receiver or record.receiver),
        method=plain_name(record.method),
        error=shown(record.error),
    )


def _encodable(text: str) -> str:
    return text.encode(errors="replace").decode()
