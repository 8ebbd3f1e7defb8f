"""The server of a deployed member, which reports when each handler begins and ends."""

from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

from superlearner.otp import GenServer
from superlearner.otp.lowlevel import ServerProcess, is_async


class TimedServer(ServerProcess):
    """Calls `on_begin` with each message, and `on_end` when its handler has returned, after any ``await``."""

    def __init__(
        self, *arguments: Any, on_begin: Callable[[Any], None], on_end: Callable[[], None], **options: Any
    ) -> None:
        super().__init__(*arguments, **options)
        self._on_begin = on_begin
        self._on_end = on_end
        self._is_handling = False

    def adopt(self, server: GenServer) -> None:
        """Take the user's object, and time its handlers."""
        super().adopt(server)
        self._on_call = partial(self._timed, server.handle_call)
        self._on_cast = partial(self._timed, server.handle_cast)
        self._on_info = partial(self._timed, server.handle_info)

    def run_async(self, coro: Coroutine[Any, Any, Any], then: Callable[[Any], None]) -> None:
        """Run an async handler, or another async callback such as ``init``."""

        def finish(result: Any) -> None:
            self._end_handler()
            then(result)

        super().run_async(coro, finish)

    def _timed(self, handler: Callable[..., Any], message: Any, *arguments: Any) -> Any:
        self._is_handling = True
        self._on_begin(message)
        result = handler(message, *arguments)
        if not is_async(result):
            self._end_handler()
        return result

    def _end_handler(self) -> None:
        if self._is_handling:
            self._is_handling = False
            self._on_end()
