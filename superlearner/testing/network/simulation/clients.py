"""The clients of a protocol: ordinary objects, whose method calls are the operations of a history."""

from typing import Any

from superlearner.core.checking.operations import Operation
from superlearner.errors import CallTimeout, NoConnection, NoProcess, ProcessDied
from superlearner.otp import GenServer, Reply
from superlearner.otp.lowlevel import is_async
from superlearner.otp.messages import one_line
from superlearner.testing.network.simulation.variables import text_of


class ClientServer(GenServer):
    """The process of a client, which runs one method of the user's object at a time."""

    def init(self, client: type, name: str, members: list[str]) -> Any:
        """Create the object."""
        return client(name, members)

    async def handle_call(self, request: tuple[Any, ...], sender: Any, state: Any) -> Reply:
        """Run a method; reply with its result and None, or with None and the error of a call that it made."""
        method, *arguments = request
        try:
            result = getattr(state, method)(*arguments)
            if is_async(result):
                result = await result
            return Reply((result, None), state)
        except (CallTimeout, NoConnection, NoProcess, ProcessDied, TimeoutError) as error:
            return Reply((None, error), state)

    def handle_info(self, message: Any, state: Any) -> Any:
        """Ignore a message that arrives between operations."""
        return state


def operation(client: str, method: str, *arguments: Any, **fields: Any) -> Operation:
    """Return a client's request as an operation whose outcome is still unknown."""
    match arguments:
        case ():
            argument = None
        case (only,):
            argument = only
        case _:
            argument = arguments
    return Operation(client, method, argument, outcome="unknown", **fields)


def result_text(value: Any, error: BaseException | None) -> str:
    """Describe how an operation has ended, for a recording."""
    return one_line(error) if error else text_of(value)
