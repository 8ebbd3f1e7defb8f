"""The names that callers pass: handles and proxies in place of ids, and filters that match nothing that exists."""

from collections import deque
from collections.abc import Collection
from typing import Any

from superlearner._util.running_cell import CellLogger
from superlearner.cluster.client.connection.session import Session, open_sessions
from superlearner.cluster.client.connection.validation import check_names
from superlearner.cluster.wire.addresses import location
from superlearner.core.durability.shards import ShardId, shards_by_collection
from superlearner.core.sandbox_references import referent
from superlearner.errors import InvalidSpec, did_you_mean

logger = CellLogger(__name__)
#: The request that lists what each filter can name, and the field of its rows that has the name.
_LISTINGS = {"node": ("nodes", "name"), "sandbox": ("sandboxes", "id")}


def id_in(session: Session, value: Any) -> Any:
    """Like `sandbox_id`, but refuse a sandbox of another cluster: this one may have a namesake."""
    if hasattr(type(value), "_not_a_sandbox"):  # the proxy of a collection or an entity
        raise value._not_a_sandbox()  # noqa: SLF001
    found = referent(value)
    if found is None:
        return value
    has_same_id = found.cluster_id is not None and found.cluster_id == session.cluster_id
    # A backup has the id of its original.
    is_of_twin = any(found.address == location(other.transport.address) for other in open_sessions())
    if (not has_same_id or is_of_twin) and found.address != location(session.transport.address):
        raise InvalidSpec(
            f"This handle or proxy of {found.id!r} belongs to another cluster or a closed connection; nothing was "
            f"done. For this cluster's sandbox of that name, pass {found.id!r}."
        )
    return found.id


async def find_shards(session: Session, collection: str) -> list[ShardId]:
    """Return the existing shards of a collection, in order."""
    return shards_by_collection(await session.transport.ask("sandboxes")).get(collection, [])


def warn_of_unknown(what: str, name: str, known: Collection[str]) -> None:
    """Warn that a filter names no known node or sandbox."""
    text = f"no {what} is known as {name!r}, so nothing matches. {did_you_mean(name, known)}"
    logger.warning("superlearner: %s", text.rstrip())


class Filters:
    """Sends one session's filtered requests, and checks each name once if a result is empty."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._checked: deque[tuple[str, str]] = session.attached.setdefault(Filters, deque(maxlen=1000))

    async def ask(self, verb: str, **filters: Any) -> Any:
        """Return the matching rows."""
        check_names(filters)
        found = await self._session.transport.ask(verb, **filters)
        for what in () if found else _LISTINGS:
            name = filters.get(what)
            if name is not None and (what, name) not in self._checked:
                self._checked.append((what, name))
                await self._check(what, name)
        return found

    async def _check(self, what: str, name: str) -> None:
        ask = self._session.transport.ask
        if await ask("events", limit=1, **{what: name}):  # it exists, or once did
            return
        listing, field = _LISTINGS[what]
        known = [getattr(row, field) for row in await ask(listing)]
        if name not in known and not self._session.output.is_quiet:
            warn_of_unknown(what, name, known)
