"""The dashboard on a server: any number of pages share one record of the cluster, and each has buttons of its own."""

import asyncio
import json
import logging
import time
from collections import deque
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import suppress
from functools import partial
from threading import Lock
from typing import Any

from superlearner.arsenal.access import Caller
from superlearner.arsenal.operation import AwaitedCluster
from superlearner.views.controls.actions import Action, ActionName, Confirmation
from superlearner.views.controls.button_state import Press
from superlearner.views.controls.controller import ButtonController
from superlearner.views.controls.effects import execute
from superlearner.views.controls.payloads import Asked, Reply
from superlearner.views.controls.requests import MAX_PENDING, PanelRequests
from superlearner.views.messages import is_message
from superlearner.views.stage.playback import Playback, has_changed, live_playback
from superlearner.views.text.error_text import stale_reason
from superlearner.views.threads import DEBOUNCE, REDRAW_INTERVAL, in_background
from superlearner.views.web.access import CallerAccess
from superlearner.views.web.page import NO_BUTTONS, recorded
from superlearner.views.web.page import page as page_of
from superlearner.views.web.payloads import (
    FinalView,
    LiveTraits,
    PageReply,
    PageRequest,
    RecordReply,
    RecordRequest,
    Select,
    ToolbarTrait,
)

logger = logging.getLogger(__name__)
#: The operation behind each button, which defines the required access and the name in the event log.
OPERATIONS: Mapping[ActionName, str] = {
    "add_node": "add_node",
    "kill_process": "terminate_process",
    "suspend": "suspend_process",
    "resume": "resume_process",
    "checkpoint": "checkpoint_sandbox",
    "restore": "restore_sandbox",
    "restart": "restart_sandbox",
    "restart_now": "restart_sandbox",
    "move": "migrate_sandbox",
    "kill_sandbox": "kill",
    "destroy": "destroy_sandbox",
    "pause_node": "inject_fault",
    "partition": "inject_fault",
    "drain": "drain_node",
    "kill_node": "kill",
    "rebalance": "plan_rebalance",
    "rebalance_now": "rebalance",
    "heal": "heal",
    "revert": "revert_fault",
    "acknowledge": "acknowledge_alert",
}


class Broadcast:
    """Follows an asynchronous cluster on its event loop for as long as any page shows it.

    Callers who may not see the attributes of objects share one of their own, with `reader`.
    """

    def __init__(self, cluster: AwaitedCluster, *, reader: bool) -> None:
        self._reader = reader
        self.awaited = cluster
        #: A blocking handle of the same cluster, for threads.
        self.cluster: Any = None
        #: The traits `view` and `past` as JSON; empty until the first snapshot.
        self.update = ""
        #: The same as data.
        self._traits: LiveTraits | None = None
        #: Whether there will be no more updates.
        self.ended = False
        self._pages: set[Page] = set()
        self._playback: Playback
        self._recording = Lock()
        self._changed = asyncio.Event()
        self._following: asyncio.Task[None] | None = None

    def join(self, page: Page) -> None:
        """Show the cluster on one more page."""
        self._pages.add(page)
        if self._following is None:
            self._following = asyncio.create_task(self._follow(), name="superlearner-dashboard")

    def leave(self, page: Page) -> None:
        """Remove a page; following stops with the last one."""
        self._pages.discard(page)
        self._changed.set()

    async def close(self) -> None:
        """Disconnect all pages."""
        self._end()
        if self._following is not None:
            await self._following

    async def _follow(self) -> None:
        try:
            self.cluster = self.cluster or await asyncio.to_thread(self.awaited.blocking)
            live = self.cluster.live_snapshot
            stop = await asyncio.to_thread(live.watch, self._changed.set)
            self._playback = await asyncio.to_thread(live_playback, live, live.snapshot, reader=self._reader)
            try:
                while self._pages and not self.ended:
                    self._changed.clear()
                    self.update = await asyncio.to_thread(self._draw)
                    self._wake()
                    if live.snapshot.ended or live.is_closed:  # the pages then reconnect
                        self._end()
                    with suppress(TimeoutError):
                        async with asyncio.timeout(REDRAW_INTERVAL):
                            await self._changed.wait()
                    await asyncio.sleep(DEBOUNCE)
            finally:
                stop()
        except Exception:
            logger.exception("superlearner: the dashboard stopped updating its pages")
            self._end()
        self._following = None
        self.update = ""

    def _end(self) -> None:
        self.ended = True
        self._changed.set()
        self._wake()

    def _wake(self) -> None:
        for page in self._pages:
            page.changed.set()

    def _draw(self) -> str:
        live = self.cluster.live_snapshot
        note = stale_reason(live)
        with self._recording:
            view = self._playback.update(live, real=self.cluster.real, note=note)
        if self.update and self._traits and not has_changed(view, self._traits["view"]):
            return self.update
        self._traits = {"view": view, "past": note}
        return _json(self._traits)

    def record(self) -> str:
        """Return the whole run so far as the JSON of a message."""
        with self._recording:
            return _json(RecordReply(record=self._playback.as_dict(), now=time.time()))

    def page(self) -> str:
        """Return the run so far as a web page that plays it, as the JSON of a message."""
        with self._recording:
            record = self._playback.as_dict()
        return _json(PageReply(page=page_of(recorded(record, real=self.cluster.real), "A recorded run")))

    def last(self) -> str:
        """Return the final view with the whole run, for a page opened after the cluster has stopped."""
        if not self._traits:
            return ""
        with self._recording:
            return _json(FinalView(**self._traits, toolbar=NO_BUTTONS, record=self._playback.as_dict()))


class Page:
    """One browser's connection; `caller` determines the buttons' access, and `selected` is as in `ButtonController`."""

    def __init__(self, broadcast: Broadcast, caller: Caller, selected: str) -> None:
        self._broadcast = broadcast
        self.access = CallerAccess(broadcast.awaited, caller)
        #: Set when there may be something new to send.
        self.changed = asyncio.Event()
        self._wants_record = True
        self._wants_page = False
        self._loop = asyncio.get_running_loop()
        self._controls = ButtonController(
            self._do,
            # One thread per action: a fault may block it, and that must not delay the others.
            lambda work, _urgent: in_background(work),
            self._wake,
            forbids=self._forbids,
        )
        self._controls.choose(selected)
        self._answers: deque[Reply] = deque(maxlen=4 * MAX_PENDING)
        self._requests = PanelRequests(self._answer, self.access)

    async def messages(self) -> AsyncIterator[str]:
        """Yield JSON objects with traits or with the record, until the cluster stops."""
        self._broadcast.join(self)
        update = ""
        buttons = ""
        try:
            while not self._broadcast.ended:
                if self._broadcast.update != update:
                    update = self._broadcast.update
                    yield update
                if update and buttons != (now := _json(self._buttons())):
                    buttons = now
                    yield buttons
                if update and self._wants_record:
                    self._wants_record = False
                    yield await asyncio.to_thread(self._broadcast.record)
                while self._answers:
                    yield _json(self._answers.popleft())
                if self._wants_page:
                    self._wants_page = False
                    yield await asyncio.to_thread(self._broadcast.page)
                await self.changed.wait()
                self.changed.clear()
            if self._broadcast.update not in {"", update}:
                yield self._broadcast.update  # the final view
        finally:
            self._broadcast.leave(self)

    def receive(self, message: object) -> None:
        """Handle a message from the page: a click, a selection, or a request."""
        if press := Press.from_message(message):
            live = self._broadcast.cluster.live_snapshot
            self._controls.press(press, live.snapshot, stale_reason(live))
        elif is_message(message, Asked):
            self._requests.receive(self._broadcast.cluster, message)
        elif is_message(message, Select):
            self._controls.choose(message["selected"])
        elif is_message(message, RecordRequest):
            self._wants_record = True
            self.changed.set()
        elif is_message(message, PageRequest):
            self._wants_page = True
            self.changed.set()

    def _buttons(self) -> ToolbarTrait:
        live = self._broadcast.cluster.live_snapshot
        toolbar = self._controls.as_dict(live.snapshot, stale_reason(live), real=self._broadcast.cluster.real)
        return {"toolbar": toolbar}

    def _answer(self, message: Reply) -> None:
        self._answers.append(message)
        self._wake()

    def _wake(self) -> None:
        with suppress(RuntimeError):  # the server has stopped meanwhile
            self._loop.call_soon_threadsafe(self.changed.set)

    def _forbids(self, action: Action) -> str:
        name: ActionName = (
            "rebalance_now" if action.name == "rebalance" else action.name
        )  # its plan leads to that
        return self.access.refusal(OPERATIONS[name]) if name in OPERATIONS else ""

    def _do(self, sandbox: str, action: Action, choice: str) -> str | Confirmation:
        """Execute an action as a call of its operation, which checks the follow-up of an allowed action too."""
        with self.access.calling(OPERATIONS[action.name], target=action.target, choice=choice) as call:
            result = execute(self._broadcast.cluster, sandbox, action, choice, who=self.access.caller.name)
            if isinstance(result, Confirmation) and OPERATIONS[result.then.name] == OPERATIONS[action.name]:
                call.outcome = "unconfirmed"  # it has only asked
            return result


_json: Callable[[Any], str] = partial(json.dumps, default=str, separators=(",", ":"))
