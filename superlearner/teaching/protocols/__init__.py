"""Turns a `superlearner.testing.Network` into an exercise, and into a finale on the real cluster.

The names here help to write the network and its properties. The course's networks name their members as in ``NODES``,
deliver a message in ``LATENCY`` seconds, and let a member send ``MAX_RATE`` messages a second. `silence_between`
allows the members ``REST`` seconds to finish their work.
"""

from superlearner.teaching.protocols.long_waits import outlast_timers
from superlearner.teaching.protocols.quiescence import REST, silence_between
from superlearner.teaching.protocols.runner import LATENCY, MAX_RATE, NODES, LessonNetwork, names
from superlearner.testing.network.simulation.contents import content_of
from superlearner.testing.network.simulation.variables import text_of

__all__ = [
    "LATENCY",
    "MAX_RATE",
    "NODES",
    "REST",
    "LessonNetwork",
    "content_of",
    "names",
    "outlast_timers",
    "silence_between",
    "text_of",
]
