"""Task, a child that runs a function once; and the process that runs any function."""

from collections.abc import Callable
from typing import Any

from superlearner.errors import Unsupported
from superlearner.otp._pid import Pid
from superlearner.otp._processes.kernel import Kernel
from superlearner.otp._processes.process import (
    CALL,
    CAST,
    SYSTEM,
    Entry,
    Process,
    discard,
    is_async,
    without_stamp,
)
from superlearner.otp.messages import Exit, exit_reason


class Task:
    """A child that runs a plain or async function once: ``child(Task, fn, *args)``.

    It is ``temporary`` by default: it is not restarted, whether the function returns (reason ``"normal"``) or raises.
    ``restart="transient"`` or ``"permanent"`` changes this.
    """


class FunctionProcess(Process):
    """A process that runs one function: a task, a function given as a child, or a spawned one."""

    def __init__(
        self,
        kernel: Kernel,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        *,
        id: Any,
        parent: Pid,
        path: tuple[Any, ...] | None,
        type: str = "worker",
    ) -> None:
        name = getattr(function, "__name__", type)
        super().__init__(kernel, id=id, parent=parent, path=path, behaviour=name)
        self.kind = type
        self._function = function
        self._args = args

    async def begin(self) -> tuple[str, Any]:
        """Start the function; it runs after the caller has continued."""
        self.launch()
        return "ok", None

    def launch(self) -> None:
        """Start the function in a task of its own."""
        self.status = "running"
        self.current = self.behaviour
        self.set_outcome(("ok", None))
        self.run_async(self._main(), lambda _: self.die("normal"))

    async def _main(self) -> None:
        if not callable(self._function):
            discard(self._function)
            raise TypeError(
                f"spawn needs a function, not a value of type {type(self._function).__name__}. Pass the function "
                "and its arguments separately: spawn(function, *args)."
            )
        result = self._function(*self._args)
        if is_async(result):
            await result

    def crash(self, error: BaseException) -> None:
        """Exit with the exception raised by the function."""
        reason = exit_reason(error)
        if isinstance(reason, Exit) and not (self.links or self.watchers):
            self.kernel.misuse.log_crash(self.behaviour, error)
        self.die(reason)

    def deliver(self, entry: Entry) -> None:
        """Put an entry into the mailbox; refuse system requests, as no server loop would handle them."""
        if entry[0] == SYSTEM:
            _work, future = entry[1]
            what = "A function has no state to inspect"
            future.set_exception(Unsupported(f"{what}: {self.behaviour!r} is not a GenServer."))
            return
        super().deliver(entry)

    def unwrap(self, entry: Entry) -> Entry:
        """Unwrap an entry; if it is a call, its caller gets an error if this process exits without a reply."""
        entry = super().unwrap(entry)
        if entry[0] == CALL:
            self.add_unanswered(entry[1])
        return entry

    def _as_message(self, entry: Entry) -> Any:
        # Without a server loop, a process receives calls and casts as tuples, as in OTP, and may use reply().
        kind, payload = without_stamp(entry)
        if kind == CAST:
            return ("$gen_cast", payload)
        if kind == CALL:
            return ("$gen_call", payload, payload.request)
        return super()._as_message(entry)
