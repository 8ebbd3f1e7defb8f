"""Stage 3: each job's restart type decides which exits it is restarted after.

========  ===========  =================================  =====================
job       restart      after a failure                    after a normal exit
========  ===========  =================================  =====================
till      permanent    restarted                          restarted
receipt   transient    restarted                          not restarted
gong      temporary    not restarted                      not restarted
========  ===========  =================================  =====================

>>> from superlearner.examples import on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster:
...     shop = open_shop(on(cluster))
...     for job in ("till", "receipt", "gong"):
...         print(shop.call(job, "finish"))
...     [job.id for job in shop.which_children("root") if job.pid]
finished
finished
finished
['till']
"""

from typing import Any

from superlearner.examples import Start
from superlearner.otp import GenServer, Reply, Stop, child, supervisor


class Job(GenServer):
    """Works until it is finished. The reason ``"normal"`` says that this was planned."""

    def init(self) -> str:
        return "at work"

    def handle_call(self, request: Any, sender: Any, state: str) -> Any:
        match request:
            case "hello":
                return Reply(state, state)
            case "finish":
                return Stop("normal", reply="finished", state=state)


def evening() -> Any:
    """Return the jobs of one evening."""
    return supervisor(
        [
            child(Job, id="till", name="till", restart="permanent"),
            child(Job, id="receipt", name="receipt", restart="transient"),
            child(Job, id="gong", name="gong", restart="temporary"),
        ]
    )


def open_shop(start: Start) -> Any:
    """Begin the evening."""
    return start(evening())
