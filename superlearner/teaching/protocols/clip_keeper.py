"""Keeps the steps that follow each action, before the members' logs drop them."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Collection, Mapping, Sequence

from superlearner.core.checking.pictures import Position, Row
from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.testing.network.deployment.watched import WatchedDeployment
from superlearner.views.protocol.clip import Clip, Shot
from superlearner.views.protocol.film import Action, Film

#: Seconds that a clip has after its action, or before the end of the run.
_LENGTH = 5.0
#: Seconds that it has before its action: a fault is recorded only once it has taken effect.
_LEAD = 0.5
#: Seconds after which a step has been read from its member's log.
_DELAY = 2.0


class ClipKeeper:
    """Adds clips to a film. Its methods must run on the cluster's event loop."""

    def __init__(self, live: WatchedDeployment, film: Film) -> None:
        self._live = live
        self._film = film
        self._recent: deque[Shot] = deque()
        #: The clips that have no shot yet. They are published with their first, so that they can always be opened.
        self._new: list[Clip] = []

    def begin(self, action: Action) -> None:
        """Begin the clip of the film's latest action. That of an ending has what led up to it."""
        live = self._live
        since = action.at - (_LENGTH if action.is_ending else _LEAD)
        until = action.at + (_LEAD if action.is_ending else _LENGTH)
        title = f"{'Up to' if action.is_ending else 'At'} {action.at:.1f} s: {action.text}"

        def steps_so_far() -> ProtocolTrace:
            return live.excerpt(since, until)()

        clip = Clip(len(self._film.actions) - 1, title, since, until, steps_so_far, action.is_ending)
        earlier = [shot for shot in self._recent if shot.at <= since]
        clip.shots = [*earlier[-1:], *(shot for shot in self._recent if shot.at > since)]
        if not action.is_ending:
            del clip.shots[:-1]
        self._new.append(clip)

        async def keep() -> None:
            """If the deployment closes first, its logs stay as they are."""
            await asyncio.sleep(until + _DELAY - live.time)
            clip.steps = live.excerpt(since, until)

        live.spawn(keep())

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
