"""Keeps the steps that follow each action, before the members' logs drop them."""

import asyncio
from collections import deque
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from superlearner.core.checking.pictures import Position, Row
from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.testing.network.deployment.watched import WatchedDeployment
from superlearner.testing.network.simulation.spec import Network
from superlearner.testing.network.tracing.deployed_fields import name_fields
from superlearner.views.debugger.clip import Clip, Shot
from superlearner.views.debugger.film import Action, Film

#: Seconds that a clip has after its action, or before the end of the run.
_LENGTH = 5.0
#: Seconds for which it waits for its request to end, and that it has after that, for the members to report.
_LONGEST = 20.0
_AFTERMATH = 1.0
#: Seconds that it has before its action: a fault is recorded only once it has taken effect.
_LEAD = 0.5
#: Seconds after which a step has been read from its member's log.
_DELAY = 2.0


class Request(NamedTuple):
    """The request that an action makes."""

    #: The client that sends it, or the member that gets it.
    name: str
    #: Ends with the request.
    task: asyncio.Task[None]


class ClipKeeper:
    """Adds clips to a film. Its methods must run on the cluster's event loop."""

    def __init__(self, live: WatchedDeployment, network: Network, film: Film) -> None:
        self._live = live
        self._network = network
        self._film = film
        self._recent: deque[Shot] = deque()
        #: The clips that have no shot yet. They are published with their first, so that they can always be opened.
        self._new: list[Clip] = []

    def begin(self, action: Action, request: Request | None = None) -> None:
        """Begin the clip of the film's latest action. That of an ending has what led up to it."""
        live = self._live
        since = action.at - (_LENGTH if action.is_ending else _LEAD)
        until = action.at + (_LEAD if action.is_ending else _LONGEST if request else _LENGTH)
        title = f"{'Up to' if action.is_ending else 'At'} {action.at:.1f} s: {action.text}"

        def steps_so_far() -> ProtocolTrace:
            return self._named(live.excerpt(since, clip.until))

        clip = Clip(len(self._film.actions) - 1, title, since, until, steps_so_far, action.is_ending)
        earlier = [shot for shot in self._recent if shot.at <= since]
        clip.shots = [*earlier[-1:], *(shot for shot in self._recent if shot.at > since)]
        if not action.is_ending:
            del clip.shots[:-1]
        clip.is_recording = not action.is_ending
        clip.is_unanswered = request is not None
        self._new.append(clip)

        async def keep() -> None:
            """If the deployment closes first, its logs stay as they are."""
            if request is not None:
                ended, _ = await asyncio.wait([request.task], timeout=_LONGEST)
                if ended:
                    clip.is_unanswered = False
                    clip.answer = request.name, live.time
                    clip.until = max(action.at + _LENGTH, live.time + _AFTERMATH)
            await asyncio.sleep(clip.until + _DELAY - live.time)
            clip.steps = partial(self._named, live.excerpt(since, clip.until))

        def stop_recording(_: object) -> None:
            clip.is_recording = False

        live.spawn(keep()).add_done_callback(stop_recording)

    def _named(self, excerpt: Callable[[], ProtocolTrace]) -> ProtocolTrace:
        trace = excerpt()
        name_fields(trace, self._network)
        return trace

    def add(
        self, rows: Sequence[Row], remark: str, look: Collection[Position], outdated: Mapping[str, str]
    ) -> None:
        """Add the latest picture to the clips that have not ended."""
        live = self._live
        shot = Shot(live.time, rows, live.reported_steps, len(self._film.actions) - 1, remark, look, outdated)
        self._recent.append(shot)
        while self._recent[0].at < shot.at - _LENGTH - _LEAD:
            self._recent.popleft()
        for clip in (*self._film.clips, *self._new):
            if shot.at <= clip.until or not clip.shots:
                clip.shots.append(shot)
        self._film.clips.extend(self._new)
        self._new.clear()
