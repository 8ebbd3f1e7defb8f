"""Keeps the shards of a collection on one version of the code while several programs declare it, or one refuses it.

Each declaration goes through the shards in order. So whichever has changed the first shard last will also visit all the
others, and an earlier one must change no more of them.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from superlearner import setting
from superlearner.cluster.client.connection.session import Session, Steps
from superlearner.cluster.client.sandboxes.handle import SandboxHandle
from superlearner.cluster.client.sandboxes.other_python import Resumption
from superlearner.cluster.client.sandboxes.reload_request import reload_request
from superlearner.core.durability.shards import ShardId, shard_ids
from superlearner.errors import CallTimeout, ReloadFailed, SuperlearnerError


class Superseded(Exception):
    """Another program has given the first shard other code since this declaration has left it."""


@dataclass
class FirstShard:
    """The first shard of a collection, as one declaration has left it."""

    session: Session
    id: str
    _application: bytes | None = None
    _has_tried: bool = False
    _resumption: Resumption | None = None

    def note(self, id: str, application: bytes) -> None:
        """Record that a shard runs the declared code, as this application."""
        if id == self.id:
            self._application = application

    def try_later_shards(self, id: str, application: Any, accepted: Sequence[str]) -> Steps[None]:
        """Before the declaration's first reload, of the shard `id`: raise if a later shard would refuse the code.

        Each of them converts a copy of its entities, and discards it. One that does not respond is left to its reload.
        """
        current = ShardId.parse(id)
        if self._has_tried or current is None:
            return
        self._has_tried = True
        for shard in map(str, shard_ids(current.collection, current.shards)[current.number + 1 :]):
            try:
                new, *names = yield SandboxHandle(self.session, shard)._prepare_reload(application)  # noqa: SLF001
                body = reload_request(new, names, accept_edits=accepted, is_trial=True)
                timeout = setting.get("move-timeout")
                yield self.session.transport.request("command", shard, "reload", body, timeout=timeout)
            except SuperlearnerError as error:
                if isinstance(error, ReloadFailed) and not isinstance(error.reason, CallTimeout):
                    raise

    def resume(self, id: str, resumption: Resumption) -> Steps[bool]:
        """Convert a shard that another Python has stored; before the first one, try all others."""
        if self._resumption is None:
            self._resumption = resumption
            yield from resumption.try_later_shards(id)
        return (yield from self._resumption.run(id))

    async def check(self, id: str) -> None:
        """Raise `Superseded` unless the declaration may still reload a shard.

        Call it after reading the version that the reload replaces. If the other program has reached that shard before
        the read, this check fails; if after it, the conditional reload does.
        """
        if id != self.id and self._application != await self.session.transport.ask(
            "application", sandbox=self.id
        ):
            raise Superseded
