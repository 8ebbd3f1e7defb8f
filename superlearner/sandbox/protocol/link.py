"""All frames between a host and its node, by direction.

Each is a class in the module of its subject, except for those on a call's path, which are in `calls`. A receiver
ignores a frame with an unknown name or the wrong number of fields. Any other error in a frame closes the stream.
"""

from typing import TypeAlias

from superlearner.sandbox.protocol import actors, checkpoints, inspection, outgoing, starting, stopping
from superlearner.sandbox.protocol.calls import CallFrame
from superlearner.sandbox.protocol.codec import Codec
from superlearner.sandbox.protocol.frames import FrameStream

ToHost: TypeAlias = starting.ToHost | checkpoints.ToHost | stopping.ToHost | inspection.ToHost | actors.ToHost
ToNode: TypeAlias = (
    starting.ToNode
    | checkpoints.ToNode
    | stopping.ToNode
    | inspection.ToNode
    | actors.ToNode
    | outgoing.ToNode
)
TO_HOST: Codec[ToHost] = Codec(ToHost)
TO_NODE: Codec[ToNode] = Codec(ToNode)

#: The node's end of the stream, and the host's.
StreamToHost: TypeAlias = FrameStream[ToHost | CallFrame]
StreamToNode: TypeAlias = FrameStream[ToNode | CallFrame]
