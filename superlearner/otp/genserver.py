"""GenServer: a process with a state that handles calls, casts and messages, one at a time."""

from collections.abc import Callable
from typing import Any, ClassVar

from superlearner.otp._processes.brief import head
from superlearner.otp._processes.callback_check import missing_handler
from superlearner.otp._processes.process import Sender, current
from superlearner.otp.messages import NoReply


def _called_by_position[*Arguments](callback: Callable[[*Arguments], Any]) -> Callable[[*Arguments], Any]:
    """Tell type checkers that a subclass may rename the parameters."""
    return callback


def _takes_any_arguments(callback: Callable[..., Any]) -> Callable[..., Any]:
    """Tell type checkers that a subclass chooses the parameters."""
    return callback


class GenServer:
    """A stateful server, as in OTP. Subclass it and implement the handlers that you need.

    Handlers may be plain or ``async``. The state is what `init` and the handlers return, so that the runtime can
    inspect, checkpoint, migrate and replace it.

    If a handler raises, or returns an invalid result, only its own process exits: `terminate` is called with the
    reason, and the supervisor decides what to restart. Data that a handler keeps on ``self`` is not checkpointed: the
    event ``state_on_self`` reports it, and in a durable sandbox a call that changes it fails. List the attributes that
    may be lost, such as a cache, in ``__transient__``.

    Examples
    --------
    >>> from superlearner.otp import Reply, Runtime
    >>> class Counter(GenServer):
    ...     def init(self, start=0):
    ...         return start
    ...
    ...     def handle_call(self, request, sender, state):
    ...         match request:
    ...             case "increment":
    ...                 return Reply(state + 1, state + 1)
    ...
    ...     def handle_cast(self, message, state):
    ...         match message:
    ...             case ("add", amount):
    ...                 return state + amount
    >>> with Runtime(Counter) as rt:
    ...     rt.cast("Counter", ("add", 10))
    ...     rt.call("Counter", "increment")
    11
    """

    #: Receive the exit signals of linked processes as `ExitSignal` messages, and call `terminate` on shutdown.
    trap_exit: ClassVar[bool] = False
    #: Stored with the state, and passed to `code_change` of the next version as `old_version`; compared with ``==``.
    version: ClassVar[Any] = 1

    @_takes_any_arguments
    def init(self, *args: Any) -> Any:
        """Return the initial state, or ``NoReply(state, continue_=..., timeout=...)``, ``Ignore()``, ``Stop(reason)``.

        By default, the state is the only argument, or None.
        """
        return NoReply(args[0] if args else None)

    @_called_by_position
    def handle_call(self, request: Any, sender: Sender, state: Any) -> Any:
        """Return ``Reply(value, state)``, ``NoReply(state)`` or ``Stop(reason, reply=..., state=...)``.

        Parameters
        ----------
        request
            What the caller has passed to `call`.
        sender
            The caller. After `NoReply`, keep it to `reply` later.
        state
            The current state.

        Examples
        --------
        The first value of `Reply` goes to the caller, and the second is the next state:

        >>> from superlearner.otp import Reply, Runtime
        >>> class Tickets(GenServer):
        ...     def init(self):
        ...         return 1
        ...
        ...     def handle_call(self, request, sender, number):
        ...         return Reply(f"ticket {number}", number + 1)
        >>> with Runtime(Tickets) as rt:
        ...     [rt.call("Tickets", "next") for _ in range(2)]
        ['ticket 1', 'ticket 2']
        """
        raise _unhandled(self, "handle_call", f"but was called with {_described(request)}")

    @_called_by_position
    def handle_cast(self, message: Any, state: Any) -> Any:
        """Return the new state, ``NoReply(state)`` or ``Stop(reason, state=...)``.

        Parameters
        ----------
        message
            What the sender passed to `cast`; the sender does not wait for a reply.
        state
            The current state.

        Examples
        --------
        >>> from superlearner.otp import Reply, Runtime
        >>> class Basket(GenServer):
        ...     def init(self):
        ...         return []
        ...
        ...     def handle_cast(self, item, items):
        ...         return [*items, item]
        ...
        ...     def handle_call(self, request, sender, items):
        ...         return Reply(items, items)
        >>> with Runtime(Basket) as rt:
        ...     rt.cast("Basket", "book")
        ...     rt.call("Basket", "items")
        ['book']
        """
        raise _unhandled(self, "handle_cast", f"but received {_described(message)} as a cast")

    @_called_by_position
    def handle_info(self, message: Any, state: Any) -> Any:
        """Handle any other message: from `send`, or a `Down`, `ExitSignal` or `Timeout`; return as from `handle_cast`.

        By default, the message is dropped, and the first one is logged as a warning.

        Parameters
        ----------
        message
            The message, as it was sent.
        state
            The current state.

        Examples
        --------
        >>> from superlearner.otp import Reply, Runtime
        >>> class Heartbeats(GenServer):
        ...     def init(self):
        ...         return 0
        ...
        ...     def handle_info(self, message, count):
        ...         return count + 1 if message == "heartbeat" else count
        ...
        ...     def handle_call(self, request, sender, count):
        ...         return Reply(count, count)
        >>> with Runtime(Heartbeats) as rt:
        ...     rt.send("Heartbeats", "heartbeat")
        ...     rt.call("Heartbeats", "count")
        1
        """
        cls = type(self)
        process = current.get(None)
        key = (cls.__name__, "handle_info")
        is_deliberate = cls.handle_info is not GenServer.handle_info  # it has called super()
        if process is not None and not is_deliberate and process.kernel.misuse.is_new(key):
            dropped = f"so {_described(message)} was dropped"
            process.kernel.misuse.report(missing_handler(cls, "handle_info", dropped), key)
        return NoReply(state)

    @_called_by_position
    def handle_continue(self, value: Any, state: Any) -> Any:
        """Handle ``continue_=value``, before any other message; return as from `handle_cast`."""
        raise _unhandled(self, "handle_continue", f"but was continued with {_described(value)}")

    @_called_by_position
    def terminate(self, reason: Any, state: Any) -> Any:
        """Clean up: called after `Stop`, after a handler has raised, and on shutdown if the process traps exits."""

    @_called_by_position
    def code_change(self, old_version: Any, state: Any) -> Any:
        """Convert the previous version's state for this version.

        It is called when a reload replaces the class, and before `restore` if a checkpoint has another `version`.
        Returning ``Stop(reason)`` or raising an exception fails the reload and keeps the old code, or fails the restore
        and keeps the checkpoint.

        Parameters
        ----------
        old_version
            The `version` of the class that had the state last.
        state
            A copy of its state.

        Notes
        -----
        Checkpoints store each state with its version, and with the versions from which it was converted. A string or
        a date works as well as a number, but a version that does not equal its own pickled copy is not stored. After
        converting a restored state, the sandbox takes a checkpoint before it serves requests; if it cannot, the start
        fails.

        If a ``code_change`` has run without a new ``version``, a later class without ``code_change`` may expect
        either form of the state. A rollback to such a class is refused, and a reload succeeds with a warning. A
        restore never converts a state of the same version. It raises an ``unsaved_state`` alert if the class has
        gained a ``code_change`` since the checkpoint, or has lost the one that ran.
        """
        return NoReply(state)

    @_called_by_position
    def format_status(self, state: Any) -> Any:
        """Return the word or number that views and listings show for the state; by default, the state itself."""
        return state

    @_called_by_position
    def restore(self, saved: Any, state: Any) -> Any:
        """Return the state after a restart from a checkpoint, given the `saved` state and the one from `init`."""
        return NoReply(saved)


def _described(message: Any) -> str:
    """Refer to a message in a sentence.

    >>> _described("tick"), _described({"password": "moonlight"})
    ("the message 'tick'", 'a message of type dict')
    """
    summary = head(message)
    return f"a message of type {summary}" if summary == type(message).__name__ else f"the message {summary}"


def _unhandled(server: GenServer, handler: str, consequence: str) -> NotImplementedError:
    """Report that a server lacks a handler, and return the error that ends its process."""
    cls = type(server)
    if getattr(cls, handler) is not getattr(GenServer, handler):  # it has called super()
        return NotImplementedError(f"{cls.__name__} has no {handler} for this message, {consequence}.")
    finding = missing_handler(cls, handler, consequence)
    if (process := current.get(None)) is not None:
        process.kernel.misuse.report(finding, (cls.__name__, handler))
    return NotImplementedError(finding.text)
