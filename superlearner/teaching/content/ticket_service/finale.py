"""The drill of the finale: buttons that act on a `Sale`, and charts of its progress."""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any

from superlearner.errors import SuperlearnerError
from superlearner.teaching.content.ticket_service.sale import (
    FREEZE_SECONDS,
    PRICE,
    Books,
    Opener,
    Sale,
    Service,
)
from superlearner.teaching.definition.course import FINALE_NEEDS_REAL
from superlearner.teaching.drill import Button, Drill, Run
from superlearner.teaching.drill.panel import DrillPanel
from superlearner.teaching.ui.feedback import Shown, show_note
from superlearner.views.charts.plot import PALETTE, Band, Plot, Series
from superlearner.views.text.numbers import count

_SAMPLE_SECONDS = 0.4
#: Seconds that the last audit waits for the cluster to recover.
_SETTLE_SECONDS = 30
#: For each button: its action, its name in the charts' legend, and a colour that no series has.
_ACTIONS: dict[str, tuple[Callable[[Sale], str], str, str]] = {
    "Deploy your repair": (Sale.deploy, "repair", PALETTE[2]),
    "Freeze the till": (Sale.freeze_till, "till frozen", PALETTE[3]),
    "Migrate the hall": (Sale.migrate_hall, "migration", PALETTE[6]),
    "Kill the wallets": (Sale.kill_wallets, "wallets killed", PALETTE[4]),
    "Kill the till's node": (Sale.kill_node, "node killed", PALETTE[7]),
}


def opening_night(
    cluster: Any,
    sandbox: str,
    open_hall: Opener,
    open_carts: Opener,
    open_wallets: Opener,
    till: type,
    repair: Opener,
) -> DrillPanel | Shown:
    """Return the panel, or a note if the cluster is simulated. Nothing runs until its first button is pressed."""
    if not cluster.real:
        return show_note("Opening night", FINALE_NEEDS_REAL)
    drill = Drill(
        "Opening night",
        open=partial(_open, Service(open_hall, open_carts, open_wallets, till, repair)),
        lanes=(),
        controls=[Button(label, partial(_act, action)) for label, (action, *_) in _ACTIONS.items()],
        background=_sell,
        chart=_plots,
        strip=_last_audit,
    )
    return DrillPanel(drill, cluster, f"{sandbox}-night")


def verdict(books: Books) -> str:
    """Say whether the books balance.

    >>> verdict(Books(in_wallets=49_880, takings=60, failed=(30, 30)))
    'The books do not balance: 60 is missing. The till has 2 failed calls, worth 60.'
    """
    if books.missing:
        difference = f"{books.missing} is missing" if books.missing > 0 else f"{-books.missing} is left over"
        text = f"The books do not balance: {difference}."
    else:
        text = (
            f"The books balance: the wallets have {books.in_wallets:,}, and the till has {books.takings:,}."
        )
    if books.failed:
        text += f" The till has {count(len(books.failed), 'failed call')}, worth {sum(books.failed)}."
    return text


def _open(service: Service, run: Run) -> None:
    sale = Sale(run.blocking, run.prefix, service)
    # By the second: the number of payments and of pending calls, and the books.
    run.facts.update(sale=sale, samples={}, audits={})
    sale.open()
    run.say("The shop is open, with Friday's till.")


async def _in_thread[T](work: Callable[[], T]) -> T:
    """Run a method of the sale. If the shop closes meanwhile, wait, so that no actor is removed under it."""
    task = asyncio.ensure_future(asyncio.to_thread(work))
    try:
        return await asyncio.shield(task)
    finally:
        await asyncio.gather(task, return_exceptions=True)


async def _act(action: Callable[[Sale], str], run: Run) -> str:
    began = run.now
    return f"At {began:.0f} s: {await _in_thread(partial(action, run.facts['sale']))}"


async def _sell(run: Run) -> None:
    # Two tasks, because an audit waits for an actor that is down, and the charts must go on meanwhile.
    run.spawn(_repeat(_sample, run))
    run.spawn(_repeat(_audit, run))
    closing = threading.Event()
    serving = asyncio.ensure_future(asyncio.to_thread(run.facts["sale"].serve, closing))
    try:
        await asyncio.shield(serving)
    finally:
        closing.set()
        await asyncio.gather(serving, return_exceptions=True)
        with suppress(SuperlearnerError):
            await _audit(run, _SETTLE_SECONDS)


async def _repeat(work: Callable[[Run], Coroutine[Any, Any, None]], run: Run) -> None:
    while True:
        await asyncio.sleep(_SAMPLE_SECONDS)
        with suppress(SuperlearnerError):  # a fault can interrupt it, and the next attempt follows
            await work(run)


async def _sample(run: Run) -> None:
    sale = run.facts["sale"]
    pending = await _in_thread(sale.pending)
    run.facts["samples"][run.now] = sale.payments, pending


async def _audit(run: Run, timeout: float = 0.2) -> None:
    if (books := await _in_thread(partial(run.facts["sale"].audit, timeout))) is not None:
        run.facts["audits"][run.now] = books


def _last_audit(run: Run) -> str:
    for at, books in reversed(run.facts["audits"].items()):
        return f"Last audit, at {at:.0f} s: {verdict(books)}"
    return ""


def _plots(run: Run) -> list[Plot]:
    samples = run.facts["samples"]
    audits = run.facts["audits"]

    def sampled(label: str, column: int) -> Series:
        return Series(label, list(samples), [sample[column] for sample in samples.values()], "step")

    def audited(label: str, value: Callable[[Books], int]) -> Series:
        return Series(label, list(audits), list(map(value, audits.values())), "points")

    bands = []
    for press in run.presses:
        action, name, color = _ACTIONS[press.label]
        lasts = FREEZE_SECONDS if action is Sale.freeze_till else 0.5
        ended = max(min(press.ended, run.now), press.at + lasts)
        bands.append(Band(press.at, ended, name, f"{press.label}, at {press.at:.0f} s", color))
    plot = partial(Plot, x_label="seconds", bands=bands, x_range=(0, 20))
    return [
        plot("Sales", [sampled("payments", 0), audited("seats sold", lambda books: books.takings // PRICE)]),
        plot("Stored calls", [sampled("pending", 1), audited("failed", lambda books: len(books.failed))]),
        plot("Money missing", [audited("at each audit", lambda books: books.missing)]),
    ]
