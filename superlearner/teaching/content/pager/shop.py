"""The shop, which is the same on every night. `world` is a folder that stands for everything outside the cluster.

Each release of a class has the same name and source, so that a traceback does not say which one is bad.
"""
# ruff: noqa: ASYNC240 - the files are tiny, and a simulated sandbox has no threads

import asyncio
import json
from pathlib import Path
from typing import Any

import superlearner as sl
from superlearner.otp import GenServer, Reply, child, self_, supervisor

#: Seconds that a hall waits for a price, that a ticket takes to print, and that a page of the catalogue takes.
QUOTE_TIMEOUT = 3.0
PRINTING = 0.5
PAGE = 0.4
#: Seconds after which the app asks for a page again, and the number of its connections.
APP_TIMEOUT = 1.5
CONNECTIONS = 16
KINDS = ("adult", "student")


def _audit(world: str, change: str) -> None:
    """Note a change that an operator has made by calling a method, which the event log does not record."""
    with Path(world, "audit").open("a", encoding="utf-8") as log:
        print(change, file=log)


class Carts(GenServer):
    """Knows which orders are in a cart."""

    def init(self) -> frozenset[int]:
        """Begin without carts."""
        return frozenset()

    def handle_call(self, request: tuple[str, int], sender: Any, carts: frozenset[int]) -> Reply:
        """Add an order or check it out, and reply whether it was in a cart."""
        verb, order = request
        return Reply(order in carts, carts | {order} if verb == "add" else carts - {order})


class Banners(GenServer):
    """Shows the advertisements of another company."""

    def init(self, world: str) -> int:
        """Remember where the feed is, and count the banners shown."""
        self.feed = Path(world, "feed")
        return 0

    def handle_call(self, request: str, sender: Any, shown: int) -> Reply:
        """Reply with today's banners."""
        return Reply(json.loads(self.feed.read_text("utf-8")), shown + 1)


def web(world: str) -> Any:
    """Return the application of the web server."""
    children = [child(Carts, id="Carts", name="Carts"), child(Banners, world, id="Banners", name="Banners")]
    return supervisor(children, strategy="one_for_all", max_restarts=1000)


def prices_release(*, lookup: str = "student", edition: int = 1) -> type:
    """Return a release of the price list."""

    class Prices:
        names = (("adult", "adult"), ("student", lookup))
        catalogue_edition = edition

        def __init__(self, world: str) -> None:
            self.table: dict[str, Any] = {"adult": 20, "senior": 15, "child": 8, "group": 16, "student": 10}
            self.world = world

        def quote(self, kind: str) -> Any:
            """Return the price of a ticket."""
            return self.table[dict(self.names)[kind]]

        def set_price(self, kind: str, euros: int) -> None:
            """Change the price of a ticket."""
            self.table[kind] = euros
            _audit(self.world, f"prices got set_price({kind!r}, {euros!r}).")

        async def catalogue(self, pages: int = 1) -> int:
            """Render pages of the catalogue."""
            await asyncio.sleep(PAGE * pages)
            return self.catalogue_edition

    return Prices


def hall_release(
    *, kinds: tuple[str, ...] = KINDS, counted: tuple[str, ...] = KINDS, edition: int = 1
) -> type:
    """Return a release of a hall."""

    class Hall:
        accepted = kinds
        seated = counted
        ticket_edition = edition

        def __init__(self, show: str, prices: Any, mailer: Any, world: str) -> None:
            self.sold = 0
            self.takings = 0
            self.show = show
            self.prices = prices
            self.mailer = mailer
            self.world = world

        async def buy(self, order: int, kind: str, address: str = "") -> int:
            """Sell the next seat, and mail its ticket to the address, if there is one."""
            if kind not in self.accepted:
                raise ValueError(f"no such ticket: {kind}")
            quote = self.prices.quote(kind)
            try:
                async with asyncio.timeout(QUOTE_TIMEOUT):
                    takings = self.takings + await quote
            finally:
                quote.cancel()
            await self._print()
            self.takings = takings
            self.sold += kind in self.seated
            if address:
                sl.call_later(0, self.mailer.send, order, address)
            return self.sold

        async def _print(self) -> None:
            printer = Path(self.world, f"printer of {self_().node}")
            printer.write_text(self.show, "utf-8")
            await asyncio.sleep(PRINTING)
            if printer.read_text("utf-8") != self.show:
                raise OSError("the print job was interrupted")

        def recount(self) -> int:
            """Continue after the highest seat in the box office's ledger."""
            self.sold = max(self.sold, int(Path(self.world, f"ledger of {self.show}").read_text("utf-8")))
            _audit(self.world, f"{self.show} got recount().")
            return self.sold

    return Hall


class Mailer:
    """Sends tickets through a mail provider."""

    def __init__(self, world: str) -> None:
        self.sent = 0
        self.world = world
        self.renew_key()

    def renew_key(self) -> None:
        """Fetch the provider's current key."""
        self.key = Path(self.world, "key").read_text("utf-8")
        _audit(self.world, "mailer got renew_key().")

    async def send(self, order: int, address: str) -> None:
        """Send one ticket."""
        if self.key != Path(self.world, "key").read_text("utf-8"):
            raise PermissionError("401 from the mail provider")
        while not await self._hand_over(order, address):  # noqa: ASYNC110 - it retries a refusal
            await asyncio.sleep(5)
        self.sent += 1

    async def _hand_over(self, order: int, address: str) -> bool:
        if "@" in address:
            Path(self.world, "inbox", str(order)).touch()
        return "@" in address

    def count(self) -> int:
        """Return the number of tickets sent."""
        return self.sent

    def plan_report(self, other: Any) -> None:
        """Set a timer for a report."""
        sl.call_later(0, self.report, other)

    async def report(self, other: Any) -> None:
        """Compare figures with another actor."""
        await asyncio.sleep(2)
        await other.count()


class App:
    """The phone app. Every second, one of its users looks at the catalogue."""

    def __init__(self, prices: Any, world: str) -> None:
        self.prices = prices
        self.world = world
        self.attempts = 1

    def __getstate__(self) -> dict[str, Any]:
        return {"prices": self.prices, "world": self.world, "attempts": self.attempts}

    async def __actor_start__(self) -> None:
        self._calls: set[Any] = set()
        self._users = asyncio.create_task(self._arrive())

    async def _arrive(self) -> None:
        async with asyncio.TaskGroup() as users:
            while True:
                await asyncio.sleep(1)
                users.create_task(self._look())

    async def _look(self) -> None:
        for _ in range(self.attempts):
            self._calls = {call for call in self._calls if not call.done()}
            if len(self._calls) >= CONNECTIONS:
                return
            self._calls.add(call := self.prices.catalogue())
            await asyncio.sleep(APP_TIMEOUT)
            if call.done():
                return

    def set_attempts(self, attempts: int) -> None:
        """Set how often the app asks for a page before it gives up."""
        self.attempts = attempts
        _audit(self.world, f"app got set_attempts({attempts!r}).")

    def count(self) -> int:
        """Return the number of its calls in flight."""
        return len(self._calls)

    def plan_report(self, other: Any) -> None:
        """Set a timer for a report."""
        sl.call_later(0, self.report, other)

    async def report(self, other: Any) -> None:
        """Compare figures with another actor."""
        await asyncio.sleep(2)
        await other.count()
