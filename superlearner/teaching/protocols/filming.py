"""Records a deployment as a `Film`, and checks rules on its members' reports."""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from math import inf
from typing import Any

from superlearner.core.checking.operations import Operation
from superlearner.core.checking.pictures import Cell, Position, Row, plain_rows
from superlearner.otp.messages import one_line
from superlearner.teaching.protocols.clip_keeper import ClipKeeper, Request
from superlearner.testing.network.deployment.reported_run import NotReported, ReportedRun
from superlearner.testing.network.deployment.watched import LONGEST_FREEZE, Outage, WatchedDeployment
from superlearner.testing.network.simulation.spec import Network, Property
from superlearner.testing.network.simulation.variables import text_of
from superlearner.testing.network.simulation.violations import name_of, require
from superlearner.views.debugger.film import Action, Film
from superlearner.views.text.numbers import shorten

#: Seconds between two scenes, and after which a report is out of date.
_INTERVAL = 0.25
_STALE = 1.5
#: The most scenes of a deployment that is never closed: more than twenty minutes.
_MAX_RECORDED = 5000
#: Rounds of reports before the first scene. In each, the picture and each rule may name one more request.
_WARM_UP = 3
#: The most characters of a variable, of a reply, and of the reason why a picture has failed.
_MAX_VALUE = 30
_MAX_REPLY = 100
_MAX_REASON = 160
#: What is said when each fault begins, and when it ends.
_CAPTIONS = {
    "killed": ("{} was killed. Its memory is lost.", "{} was restarted."),
    "frozen": (
        f"{{}} was frozen, for at most {LONGEST_FREEZE:g} s. It keeps its memory, and its messages wait.",
        "{} was thawed.",
    ),
    "cut off": ("{} was cut off from the other members.", "The links of {} were healed."),
}


class Camera:
    """Its methods must run on the cluster's event loop."""

    def __init__(
        self,
        live: WatchedDeployment,
        network: Network,
        film: Film,
        rules: Sequence[Property] = (),
    ) -> None:
        self._live = live
        self._network = network
        self._film = film
        self._rules = rules
        self._clips = ClipKeeper(live, network, film)
        self._memo: dict[Any, Any] = {}
        self._has_stopped = False
        #: What a rule has raised.
        self.broken: Exception | None = None
        #: The rules that have never had the reports that they need, and why.
        self._unchecked = dict.fromkeys(range(len(rules)), "a member has never reported")

    def caveats(self) -> list[str]:
        """Return a sentence for each rule that was never checked. Any thread may call this."""
        return [
            f"The rule {name_of(self._rules[index])} was never checked, because {reason.rstrip('.')}."
            for index, reason in self._unchecked.copy().items()
        ]

    async def start(self) -> None:
        """Record until the deployment closes."""
        for _ in range(_WARM_UP):
            self._check()
            self._rows()
            await self._live.refresh()
        self._live.on_outage = self._on_outage
        self._live.on_close = self.stop
        self.act("All members have started.")
        self._live.spawn(self._roll())

    def act(self, text: str, *, is_fault: bool = False, request: Request | None = None) -> None:
        """Record an action. Its clip lasts until its `request` has ended."""
        self._add(Action(self._live.time, text, is_fault), request)
        self._shoot()

    def stop(self, caption: str = "", look: Collection[Position] = ()) -> None:
        """Record the last scene."""
        if caption:
            self._add(Action(self._live.time, caption, is_ending=True))
        self._shoot(look)
        self._has_stopped = True

    def _add(self, action: Action, request: Request | None = None) -> None:
        self._film.act(action)
        if not self._has_stopped:
            self._clips.begin(action, request)

    async def _roll(self) -> None:
        while not self._has_stopped:
            self._check()
            if isinstance(self.broken, AssertionError):  # now, while the reports are those that broke it
                self.stop("These reports break a requirement.", getattr(self.broken, "look", ()))
            elif self._live.is_destroyed or len(self._film.scenes) >= _MAX_RECORDED:
                self.stop("The recording ends here.")
            self._shoot()
            await asyncio.sleep(_INTERVAL)

    def _on_outage(self, outage: Outage) -> None:
        began, ended = _CAPTIONS[outage.fault]
        if outage.fault == "cut off" and len(self._network.classes) == 1:  # only a script does that
            began = "The node of {} was cut off from the other nodes."
        if outage.end == inf:
            self.act(began.format(outage.member), is_fault=True)
        elif outage.fault != "frozen" or "killed" not in self._live.faults_of(outage.member):
            self.act(ended.format(outage.member))

    def _check(self) -> None:
        have_all_reported = self._live.reported_at.keys() >= self._network.classes.keys()
        if not have_all_reported or self.broken is not None:
            return
        run = self._live.reported()
        run.memo = self._memo
        for index, rule in enumerate(self._rules):
            try:
                require(rule, rule(run))
            except NotReported as missing:
                if index in self._unchecked:
                    self._unchecked[index] = str(missing)
            except Exception as error:
                self.broken = error
                return
            else:
                self._unchecked.pop(index, None)

    def _shoot(self, look: Collection[Position] = ()) -> None:
        if self._has_stopped:
            return
        rows, remark = self._rows()
        statuses = {name: self._status(name) for name in self._network.classes}
        latest = {one.client: one for one in self._live.history}
        requests = [_request_text(name, latest.get(name)) for name in self._network.clients]
        marked = () if remark else look
        self._film.record(self._live.time, rows, statuses, requests=requests, remark=remark, look=marked)
        outdated = {name: words for name, (words, is_old) in statuses.items() if is_old}
        self._clips.add(rows, remark, marked, outdated)

    def _rows(self) -> tuple[Sequence[Row], str]:
        """Return the network's picture, or else the plain states and the reason."""
        remark = ""
        run = self._live.reported()
        if self._network.picture is not None:
            try:
                return plain_rows(self._network.picture(run)), ""
            except (Exception, SystemExit) as error:
                remark = (
                    f"These are plain states, because {shorten(_reason(error), _MAX_REASON).rstrip('.')}."
                )
        states = (Row(name, _plain_cells(self._live.variables(name))) for name in self._network.classes)
        return plain_rows(states), remark

    def _status(self, name: str) -> tuple[str, bool]:
        live = self._live
        faults = ["crashed"] if name in live.crashes else [*live.faults_of(name)]
        age = live.time - live.reported_at.get(name, 0)
        if stopped := [fault for fault in faults if fault != "cut off"]:
            return f"{stopped[-1]}, {age:.0f} s old", True
        if age > _STALE:
            return f"silent, {age:.0f} s old", True
        return "".join(faults), False


def _plain_cells(variables: Mapping[str, str]) -> dict[str, Cell]:
    """Return the parts of a state or, if it has none, all variables. A long value keeps its end, where logs differ."""
    has_parts = "state" not in variables
    return {
        name: Cell(text if len(text) <= _MAX_VALUE else f"…{text[-_MAX_VALUE:]}")
        for name, text in variables.items()
        if not (has_parts and name.startswith("self."))
    }


def _reason(error: BaseException) -> str:
    if isinstance(error, NotReported):
        return str(error)
    if isinstance(error, AttributeError) and isinstance(error.obj, ReportedRun):
        return f"the picture needs the simulator's run.{error.name}"
    return f"the picture raised {one_line(error)}"


def _request_text(client: str, operation: Operation | None) -> str:
    if operation is None:
        return f"{client}: no request yet"
    if operation.outcome == "ok":
        result = _reply_text(operation.value)
    else:
        result = (operation.reason or "waiting…").removeprefix("TimeoutError: ")
    return f"{client}: {operation.call} → {shorten(result, _MAX_REPLY)}"


def _reply_text(value: Any) -> str:
    """Return a reply in a few words. Of a long collection, the first items are whole, and the others are counted.

    >>> _reply_text({"jazz": 3, "rock": {"sold": 1}}), _reply_text("sold out")
    ("jazz: 3, rock: {'sold': 1}", "'sold out'")
    >>> _reply_text(list(range(1000, 2000)))[-23:]
    '1012, 1013 and 986 more'
    """
    whole = text_of(value)
    if isinstance(value, Mapping) and value:
        items = (
            f"{key if isinstance(key, str) else text_of(key)}: {text_of(one)}" for key, one in value.items()
        )
    elif isinstance(value, list | tuple | set | frozenset) and len(whole) > _MAX_REPLY:
        items = (text_of(one) for one in value)
    else:
        return whole
    text = next(items)
    for count, item in enumerate(items, 1):
        rest = f" and {len(value) - count} more"
        if len(f"{text}, {item}{rest}") > _MAX_REPLY:
            return text + rest
        text += f", {item}"
    return text
