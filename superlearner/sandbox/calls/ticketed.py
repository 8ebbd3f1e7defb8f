"""Tickets for the messages of traced senders, by which a replay pairs each delivery with its send.

A proxy's call always has a ticket. Any other message gets one only while its sender is traced, so it travels around the
serialised message: that stays the same bytes, and a request id recognises a retry whether or not it is traced.
"""

from typing import Any, NamedTuple

from superlearner.sandbox.calls.call_texts import ticket_of
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.payloads.payload import dumps_message


class Ticketed(NamedTuple):
    """A message with its ticket. It is never stored: only a proxy's calls are passed on to the next host."""

    ticket: str
    #: The message; between processes, its payload.
    content: Any


def split_ticket(message: Any) -> Ticketed:
    """Return the ticket of any message, empty if it has none, and the message itself.

    >>> tuple(split_ticket(Ticketed("7", "buy"))), tuple(split_ticket("buy"))
    (('7', 'buy'), ('', 'buy'))
    """
    return message if type(message) is Ticketed else Ticketed(ticket_of(message), message)


def with_ticket(body: Payload, ticket: str) -> Payload:
    """Return a payload that loads as the `Ticketed` of `body`."""
    return dumps_message(Ticketed(ticket, body))
