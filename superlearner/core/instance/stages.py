"""The stages of a planned stop, apart from its rules, which a host need not import."""

from typing import Literal

#: What a stopping host finishes before it halts: everything, the running handlers, or only those that prevent a
#: checkpoint.
Stage = Literal["backlog", "handlers", "methods"]
