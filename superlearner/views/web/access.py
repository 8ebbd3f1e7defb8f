"""The served page takes its access levels and its audit records from the arsenal's operations."""

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager

from superlearner._util.requester import requester
from superlearner.arsenal.access import Caller, allows
from superlearner.arsenal.audit import plain_value
from superlearner.arsenal.error_responses import known_error
from superlearner.arsenal.errors import Forbidden
from superlearner.arsenal.operation import AwaitedCluster
from superlearner.arsenal.pipeline import note_call
from superlearner.arsenal.registry import shared
from superlearner.views.controls.access import Access, Call


class CallerAccess(Access):
    """The access of a caller with a token. Create it on the cluster's event loop, and use it on any thread."""

    def __init__(self, cluster: AwaitedCluster, caller: Caller) -> None:
        self.caller = caller
        self._cluster = cluster
        self._loop = asyncio.get_running_loop()

    def refusal(self, operation: str) -> str:
        """Return why the caller may not call an operation; empty if it is allowed."""
        wanted = shared().get(operation).access
        if allows(self.caller.access, wanted):
            return ""
        return f"This requires {wanted} access; you have {self.caller.access} access."

    @contextmanager
    def calling(self, operation: str, **recorded: object) -> Iterator[Call]:
        """Run a block if the caller may call an operation, and log it as such a call."""
        declared = shared().get(operation)
        began = time.perf_counter()
        call = Call()
        try:
            if reason := self.refusal(operation):
                raise Forbidden(reason)  # noqa: TRY301 - a refusal is recorded like any failure
            with requester.set(self.caller.name):
                yield call
        except Exception as error:
            call.outcome = known_error(error, operation, declared.errors).code
            raise
        finally:
            took = time.perf_counter() - began
            given = plain_value("", recorded)
            if not self._loop.is_closed():
                note = note_call(declared, self._cluster, self.caller, took, call.outcome, given)
                asyncio.run_coroutine_threadsafe(note, self._loop)
