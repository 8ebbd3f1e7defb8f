"""A client of the served dashboard's WebSocket."""

import asyncio
import json
from contextlib import asynccontextmanager
from urllib.parse import quote

from tornado.httpclient import HTTPRequest
from tornado.websocket import websocket_connect


class Page:
    """What a page has been sent so far."""

    def __init__(self, socket) -> None:
        self.socket, self.traits, self.records, self.closed = socket, {}, [], False
        #: Every message, as it arrived.
        self.received = []

    async def read(self):
        """Return the next message, None when the connection is closed."""
        text = None if self.closed else await self.socket.read_message()
        self.closed = text is None
        self.received.append(text or "")
        return text

    async def until(self, holds):
        """Receive messages until the traits satisfy a condition."""
        async with asyncio.timeout(20):
            while not holds(self.traits):
                text = await self.read()
                assert text is not None, "the server has closed the connection"
                news = json.loads(text)
                self.records += [news.pop("record")] if "record" in news else []
                self.traits |= news
        return self.traits

    async def send(self, **message):
        await self.socket.write_message(json.dumps(message))

    async def press(self, name, target, **more):
        turn = self.traits["toolbar"]["turn"]
        await self.send(press=name, target=target, turn=turn, **{"choice": "", "answer": ""} | more)

    async def ask(self, kind, **fields):
        self.traits.pop("answer", None)
        await self.send(ask=kind, id="request", **fields)
        return json.loads((await self.until(lambda traits: "answer" in traits))["body"])

    async def says(self, text):
        await self.until(lambda traits: text in traits["toolbar"]["status"]["text"])


@asynccontextmanager
async def page(url, token, selected=""):
    """Open a page as its script does, and wait until it shows something."""
    address = f"{url.replace('http', 'ws', 1)}/dashboard/live?selected={quote(selected)}"
    socket = await websocket_connect(HTTPRequest(address, headers={"Authorization": f"Bearer {token}"}))
    opened = Page(socket)
    try:
        await opened.until(lambda traits: "toolbar" in traits)
        yield opened
    finally:
        socket.close()
        while await opened.read() is not None:
            pass


def runs(id):
    return lambda traits: traits["view"]["state"]["sandboxes"].get(id, {}).get("status") == "running"
