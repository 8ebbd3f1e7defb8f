"""Runs the commands that clients send to a host, such as ``get_state`` and ``restart_child``."""

import asyncio
import inspect
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from superlearner.core.durability.request_ids import RequestMemory
from superlearner.core.durability.shards import Key
from superlearner.errors import ReloadFailed, Unsupported
from superlearner.otp import Runtime, as_application
from superlearner.otp.application import in_durable_sandbox
from superlearner.otp.lowlevel import ClassHost, snapshots
from superlearner.pickling.classes import identity as class_identity
from superlearner.pickling.classes.program_edits import StoredCode, stored_code
from superlearner.pickling.classes.reloads import Reload, TrialPassed, reloading
from superlearner.pickling.classes.variables import unpickling
from superlearner.pickling.conversion.conversion import collect_discarded, stored_functions
from superlearner.sandbox.actors.background_work import passive
from superlearner.sandbox.actors.class_mismatches import ClassMismatches, converted_arguments
from superlearner.sandbox.actors.held_actors import held_actors
from superlearner.sandbox.actors.server import ActorServer
from superlearner.sandbox.actors.state_losses import actor_of, background_work, check_background
from superlearner.sandbox.actors.stored_calls.actor_calls import StoredCalls
from superlearner.sandbox.actors.stored_calls.stored_arguments import PickledCode
from superlearner.sandbox.calls.response_encoder import ResponseEncoder, Write
from superlearner.sandbox.host import earlier_code
from superlearner.sandbox.host.reports.json_values import JsonValue, state_as_json
from superlearner.sandbox.payloads import imported_code
from superlearner.sandbox.payloads.payload import loads, loads_comparing

#: The commands that clients may send; call, cast and send have frames of their own.
COMMANDS = frozenset(
    {
        *("kill", "suspend", "resume", "get_state", "replace_state"),
        *("tree", "processes", "process", "events"),
        *("reload", "trace", "whereis", "start_child", "terminate_child", "restart_child", "delete_child"),
        *("which_children", "count_children", "change_supervisor", "pause_supervision", "resume_supervision"),
        *("terminate", "crash", "start_trace", "read_trace", "stop_trace"),
    }
)
#: Commands that neither read nor change a state, or that stop its process: with ``durability="reply"`` their responses
#: need no checkpoint.
UNSAVED_COMMANDS = frozenset(
    {
        *("kill", "terminate", "crash"),
        *("tree", "processes", "process", "events", "trace", "whereis", "which_children", "count_children"),
        *("start_trace", "read_trace", "stop_trace", "held_actors", "blocking_calls"),
        *("cancel_call", "acknowledge", "class_ids", "stored_code", "stored_names", "outdated_modules"),
        *("settled_code", "return_calls_from"),
    }
)
#: Seconds for which reading a state waits for the process's earlier messages.
_STATE_TIMEOUT = 5.0


class CommandRunner:
    """Calls methods of `runtime`; responds through `write_durable`, or `write` for `UNSAVED_COMMANDS`."""

    def __init__(
        self,
        runtime: Runtime,
        requests: RequestMemory,
        encoder: ResponseEncoder,
        write: Write,
        write_durable: Write,
        on_reloaded: Callable[[], None],
        mismatches: ClassMismatches,
        *,
        durable: bool,
    ) -> None:
        self._durable = durable
        self._requests = requests
        self._rt = runtime
        self._encoder = encoder
        self._write = write
        self._write_durable = write_durable
        self._on_reloaded = on_reloaded
        self._mismatches = mismatches
        #: A reload changes the classes of the whole process, and may outlast its caller.
        self._reloading = asyncio.Lock()

    async def run(self, number: int, verb: str, payload: bytes) -> None:
        """Run a command and send its response."""
        write = self._write if verb in UNSAVED_COMMANDS else self._write_durable
        try:
            if verb == "reload":
                async with self._reloading:
                    value: Any = await self._reload_when_idle(payload)
            else:
                method = self._method(verb)
                arguments, keywords = self._loaded_request(verb, payload)
                value = method(*arguments, **keywords)
            if inspect.isawaitable(value):
                value = await value
        except BaseException as error:
            self._encoder.fail(write, number, error)
        else:
            what = "the state" if verb in {"get_state", "get_json_state"} else "the reply"
            self._encoder.reply(write, number, value, what)

    async def _reload_when_idle(self, payload: bytes) -> tuple[list[str], bytes]:
        """Reload, and try again after the concurrent calls that prevent it.

        Return the warnings for the caller, and the replaced code for a rollback.
        """
        loop = self._rt.kernel.loop
        began = loop.time()
        replaced = await self._running_code()
        while True:
            reload = Reload()
            try:
                await self._reload(reload, payload, began)
            except TrialPassed:
                return [], b""
            except ReloadFailed:
                if not reload.blocked_by or reload.deadline is None or loop.time() >= reload.deadline:
                    raise
                # The actor serves meanwhile, since those calls may be waiting for later ones.
                _, running = await asyncio.wait(reload.blocked_by, timeout=reload.deadline - loop.time())
                if running:
                    raise
            else:
                if (calls := self._stored_calls()) is not None:
                    await calls.outbox.recall_converted()
                return reload.warnings, replaced

    async def _reload(self, reload: Reload, payload: bytes, began: float) -> None:
        running = set(sys.modules)
        # Held until the end, so that the reload replaces these classes as it does those of the state.
        _pickled_code = self._pickled_code()
        # Before the request is unpickled: that may already reset the attributes of a class.
        before = passive(background_work(self._rt.kernel))
        with reloading(reload):
            with unpickling(reload):
                (application, *from_client), keywords = loads(payload, "the request")
                application = as_application(application)
                # After the application, whose classes take precedence.
                if reply := keywords.pop("earlier", b""):
                    reload.earlier = earlier_code.restored(reply)
            if self._durable:
                application = in_durable_sandbox(application)
            if "patience" in keywords:
                reload.deadline = began + keywords.pop("patience")
            reload.is_trial = keywords.pop("is_trial", False)
            # A rollback is not expected to change imported code.
            if from_client:
                reload.definitions, checksums = from_client
                reload.warnings += imported_code.check_reload(
                    self._rt.kernel.sandbox, application, checksums, running
                )
            try:
                await self._rt.reload(application, **keywords)
            finally:
                collect_discarded()
        check_background(self._rt.kernel, before, "reloaded")
        self._on_reloaded()

    async def _running_code(self) -> bytes:
        functions = await self._stored_functions()
        _pickled_code = self._pickled_code()  # held, so that the sandbox knows these classes too
        return earlier_code.saved(self._rt.kernel, functions, self._encoder.limit // 2)

    async def _settled_code(self) -> StoredCode:
        """Describe the code once no reload is in progress, as that may yet be undone."""
        async with self._reloading:
            return stored_code(self._pickled_code().classes)

    async def _stored_names(self) -> set[tuple[str, str]]:
        """Return the names of the functions in the states, and of the classes and functions in stored calls."""
        ids = [class_identity.identify(cls).id for cls, _, _ in self._pickled_code().classes]
        return {*await self._stored_functions(), *(id.name for id in ids if not id.number)}

    async def _stored_functions(self) -> dict[tuple[str, str], Any]:
        kernel = self._rt.kernel
        with ThreadPoolExecutor(1) as thread:  # a large state takes a while
            found = await kernel.loop.run_in_executor(thread, stored_functions, snapshots.live_data(kernel))
        return self._pickled_code().functions | found

    def _stored_calls(self) -> StoredCalls | None:
        actor = actor_of(self._rt.kernel)
        return actor.stored_calls if isinstance(actor, ActorServer) else None

    def _pickled_code(self) -> PickledCode:
        calls = self._stored_calls()
        return PickledCode.of([]) if calls is None else calls.pickled_code()

    async def _get_json_state(self, target: Any, *, attributes: bool, key: Key | None = None) -> JsonValue:
        def get_state(process: Any) -> JsonValue:
            return state_as_json(process, attributes=attributes, limit=self._encoder.limit, key=key)

        converted: JsonValue = await self._rt.kernel.system(target, get_state, _STATE_TIMEOUT)
        return converted

    def _blocking_calls(self, target: str) -> str:
        server = getattr(self._rt.kernel.find(target), "server", None)
        return server.blocking_calls() if isinstance(server, ClassHost) else ""

    def _cancel_call(self, call: tuple[str, int]) -> bool:
        target, ticket = call
        server = getattr(self._rt.kernel.find(target), "server", None)
        return isinstance(server, ClassHost) and server.cancel_call(ticket)

    def _has_calls_from(self, sender: str) -> bool:
        calls = self._stored_calls()
        return calls is not None and calls.inbox.has_calls_from(sender)

    def _pending_receivers(self, actors: list[str]) -> list[str]:
        calls = self._stored_calls()
        return [] if calls is None else list(filter(calls.outbox.waits_for, actors))

    def _return_calls_from(self, sender: str) -> None:
        if (calls := self._stored_calls()) is not None:
            calls.inbox.return_calls_from(sender)

    async def _settle_calls(self, ids: list[str], *, retry: bool) -> list[str]:
        # A reload that fails restores the arguments in the table where it found them.
        async with self._reloading:
            calls = self._stored_calls()
            return [] if calls is None else calls.outbox.settle_failed(ids, retry=retry)

    def _method(self, verb: str) -> Callable[..., Any]:
        own: dict[str, Callable[..., Any]] = {
            "get_json_state": self._get_json_state,
            "held_actors": held_actors.among,
            "blocking_calls": self._blocking_calls,
            "cancel_call": self._cancel_call,
            "has_calls_from": self._has_calls_from,
            "pending_receivers": self._pending_receivers,
            "return_calls_from": self._return_calls_from,
            "settle_calls": self._settle_calls,
            "class_ids": class_identity.known_ids,
            "stored_code": stored_code,
            "settled_code": self._settled_code,
            "outdated_modules": imported_code.outdated,
            "stored_names": self._stored_names,
            "acknowledge": self._requests.evict,
        }
        if verb in own:
            return own[verb]
        if verb not in COMMANDS:
            known = ", ".join(sorted(COMMANDS))
            raise Unsupported(
                f"Unknown sandbox command {verb!r}; nothing was executed. Valid commands: {known}."
            )
        return getattr(self._rt, verb)  # type: ignore[no-any-return]

    def _loaded_request(self, verb: str, payload: bytes) -> Any:
        """Return a command's arguments; neither a new state nor a new child may bring another version of a class."""
        if verb not in {"replace_state", "start_child"}:
            return loads(payload, "the request")
        request, conflicts = loads_comparing(payload, "the request")
        if verb == "replace_state":
            return converted_arguments(request, conflicts)
        self._mismatches.admit_child(conflicts)
        return request
