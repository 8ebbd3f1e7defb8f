"""The panel of the finale: buttons that act on a `Sale`, and charts of its progress."""

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from html import escape
from typing import Any

import ipywidgets

from superlearner._util.immutable import immutable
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
from superlearner.teaching.housekeeping.background_runs import REPLACED, RUNNING, stop_all
from superlearner.teaching.ui.feedback import Shown, show_note
from superlearner.teaching.ui.replay import replace_widget
from superlearner.views.charts.plot import PALETTE
from superlearner.views.panels import Band, Chart, Plot, Series
from superlearner.views.text.error_text import explain
from superlearner.views.text.numbers import count

#: Seconds after which the shop closes, in case the learner has left.
OPEN_SECONDS = 300
_SAMPLE_SECONDS = 0.4
#: Seconds that the last audit waits for the cluster to recover.
_SETTLE_SECONDS = 30
_OPEN = "Open the shop"
_CLOSE = "Close the shop"
_ACTIONS: dict[str, Callable[[Sale], str]] = {
    "Deploy your repair": Sale.deploy,
    "Freeze the till": Sale.freeze_till,
    "Migrate the hall": Sale.migrate_hall,
    "Kill the wallets": Sale.kill_wallets,
    "Kill the till's node": Sale.kill_node,
}
#: The name of each action in the charts' legend, and a colour that no series has.
_BANDS: dict[Callable[[Sale], str], tuple[str, str]] = {
    Sale.deploy: ("repair", PALETTE[2]),
    Sale.freeze_till: ("till frozen", PALETTE[3]),
    Sale.migrate_hall: ("migration", PALETTE[6]),
    Sale.kill_wallets: ("wallets killed", PALETTE[4]),
    Sale.kill_node: ("node killed", PALETTE[7]),
}


def opening_night(
    cluster: Any,
    sandbox: str,
    open_hall: Opener,
    open_carts: Opener,
    open_wallets: Opener,
    till: type,
    repair: Opener,
) -> OpeningNight | Shown:
    """Return the panel, or a note if the cluster is simulated. Nothing runs until its first button is pressed."""
    if not cluster.real:
        return show_note("Opening night", FINALE_NEEDS_REAL)
    service = Service(open_hall, open_carts, open_wallets, till, repair)
    return OpeningNight(partial(Sale, cluster, f"{sandbox}-night", service))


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


@immutable
class _Sample:
    #: Seconds since the shop opened.
    at: float
    payments: int
    pending: int


class OpeningNight:
    """Runs one `Sale` at a time, in threads of this kernel."""

    def __init__(self, new_sale: Callable[[], Sale]) -> None:
        self._new_sale = new_sale
        self._sale = new_sale()
        self._closing = threading.Event()
        self._evening: threading.Thread | None = None
        #: Held during an action, so that the shop is not removed under it.
        self._acting = threading.Lock()
        self._opened = 0.0
        self._samples: list[_Sample] = []
        self._audits: dict[float, Books] = {}
        self._bands: list[Band] = []

        self.buttons = {label: self._button(label) for label in (_OPEN, *_ACTIONS, _CLOSE)}
        self.buttons[_OPEN].button_style = "primary"
        self._news = ipywidgets.HTML()
        self._books = ipywidgets.HTML()
        self.chart = Chart(self._plots(), height=230)
        row = ipywidgets.HBox(list(self.buttons.values()), layout={"flex_flow": "row wrap"})
        self._widget = replace_widget(
            "opening night", ipywidgets.VBox([row, self._news, self._books, self.chart])
        )
        self._enable(_OPEN)
        _say(self._news, "The shop is closed.")

    def __repr__(self) -> str:
        return "Opening night: in JupyterLab, this is a panel with buttons and charts."

    def _repr_mimebundle_(self, **options: Any) -> Any:
        assert self._widget is not None
        return self._widget._repr_mimebundle_(**options) | {"text/plain": repr(self)}

    def _button(self, label: str) -> Any:
        button = ipywidgets.Button(description=label, layout={"width": "auto"})
        button.on_click(lambda _button: self._pressed(label))
        return button

    def _enable(self, *labels: str) -> None:
        for label, button in self.buttons.items():
            button.disabled = label not in labels

    def _pressed(self, label: str) -> None:
        if self.buttons[label].disabled:  # a second click has overtaken the page's update
            return
        if label == _OPEN:
            stop_all(REPLACED)
            self._enable()
            self._closing.clear()
            RUNNING.append(self._stop)
            self._evening = _in_thread(self._run)
        elif label == _CLOSE:
            self._enable()
            self._closing.set()
        elif self._acting.acquire(blocking=False):
            _in_thread(partial(self._act, label))

    def _stop(self, _reason: str) -> None:
        self._closing.set()
        if self._evening is not None:
            self._evening.join()

    def _run(self) -> None:
        self._sale = sale = self._new_sale()
        self._samples = []
        self._audits = {}
        self._bands = []
        self._books.value = ""
        _say(self._news, "Starting the hall, the carts, the wallets and the till.")
        try:
            sale.open()
            self._sell()
            _say(self._news, f"The shop has closed after {count(sale.payments, 'payment')}.")
        except Exception as error:  # a thread's exception would not reach the page
            _say(self._news, f"The shop had to close. {explain(error)}")
        finally:
            self._closing.set()
            with self._acting, suppress(SuperlearnerError):
                sale.destroy()
            RUNNING.remove(self._stop)
            self._enable(_OPEN)

    def _sell(self) -> None:
        self._opened = time.monotonic()
        _say(self._news, "The shop is open, with Friday's till.")
        self._enable(*_ACTIONS, _CLOSE)
        # Two threads, because an audit waits for an actor that is down, and the charts must go on meanwhile.
        watchers = [_in_thread(partial(self._repeat, work)) for work in (self._sample, self._audit)]
        try:
            self._sale.serve(self._closing)
        finally:
            self._closing.set()
            self._enable()
            _say(self._news, "Closing, and counting the money.")
            for watcher in watchers:
                watcher.join()
        with self._acting:
            self._audit(_SETTLE_SECONDS)
            self._sample()

    def _repeat(self, work: Callable[[], None]) -> None:
        while not self._closing.wait(_SAMPLE_SECONDS):
            with suppress(SuperlearnerError):  # a fault can interrupt it, and the next attempt follows
                work()
            if self._now() > OPEN_SECONDS:
                self._closing.set()

    def _sample(self) -> None:
        self._samples.append(_Sample(self._now(), self._sale.payments, self._sale.pending()))
        self.chart.show(self._plots())

    def _audit(self, timeout: float = 0.2) -> None:
        if (books := self._sale.audit(timeout)) is not None:
            self._audits[self._now()] = books
            self._books.value = f"Last audit, at {self._now():.0f} s: <b>{verdict(books)}</b>"

    def _act(self, label: str) -> None:
        began = self._now()
        _say(self._news, f"{label}…")
        try:
            _say(self._news, f"At {began:.0f} s: {_ACTIONS[label](self._sale)}")
            lasts = FREEZE_SECONDS if _ACTIONS[label] is Sale.freeze_till else 0.5
            ended = max(self._now(), began + lasts)
            name, color = _BANDS[_ACTIONS[label]]
            self._bands.append(Band(began, ended, name, f"{label}, at {began:.0f} s", color))
        except Exception as error:
            _say(self._news, f"{label}: {explain(error)}")
        finally:
            self._acting.release()

    def _now(self) -> float:
        return time.monotonic() - self._opened

    def _plots(self) -> list[Plot]:
        def sampled(label: str, value: Callable[[_Sample], int]) -> Series:
            return Series(label, [one.at for one in self._samples], list(map(value, self._samples)), "step")

        def audited(label: str, value: Callable[[Books], int]) -> Series:
            audits = self._audits.copy()
            return Series(label, list(audits), list(map(value, audits.values())), "points")

        plot = partial(Plot, x_label="seconds", bands=tuple(self._bands), x_range=(0, 20))
        sales = [
            sampled("payments", lambda one: one.payments),
            audited("seats sold", lambda books: books.takings // PRICE),
        ]
        calls = [
            sampled("pending", lambda one: one.pending),
            audited("failed", lambda books: len(books.failed)),
        ]
        missing = [audited("at each audit", lambda books: books.missing)]
        return [plot("Sales", sales), plot("Stored calls", calls), plot("Money missing", missing)]


def _in_thread(work: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=work, name="superlearner-opening-night", daemon=True)
    thread.start()
    return thread


def _say(line: Any, text: str) -> None:
    line.value = f'<span role="status">{escape(text)}</span>'
