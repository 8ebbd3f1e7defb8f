"""`NetworkRun`: a run in which you play the network."""

import os
import weakref
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from math import inf
from typing import Any

from superlearner._util.durations import Duration, in_seconds
from superlearner.cluster.client.connection.observer import current_observer
from superlearner.core.checking.network_steps import NetworkStep, StepId
from superlearner.core.checking.operations import Operation
from superlearner.core.checking.pictures import Position, plain_positions
from superlearner.core.checking.protocol_trace import ProtocolTrace, TracedViolation
from superlearner.core.checking.step_kinds import StepKind
from superlearner.errors import InvalidSpec, NoProcess
from superlearner.testing.network.python_script import python_script
from superlearner.testing.network.simulation.message import Message, is_of_kind
from superlearner.testing.network.simulation.recorder import (
    TraceRecorder,
    message_key,
    operations_in,
    truncated,
)
from superlearner.testing.network.simulation.spec import Network
from superlearner.testing.network.simulation.state_digest import state_digest
from superlearner.testing.network.simulation.violations import UNDECIDED
from superlearner.testing.network.simulation.world import ASK_CHANGED_STATE, World
from superlearner.testing.network.tracing.annotations import Annotator, StepMessage
from superlearner.testing.virtual.patches import exclusive
from superlearner.testing.virtual.runaway_handlers import handlers

#: The worlds of discarded runs whose members have yet to be stopped.
_abandoned: list[World] = []
#: The most timeouts that are played while a condition does not hold.
_MAX_TIMEOUTS = 100

#: One name, any of several, or None for all.
Names = str | Collection[str] | None


class NoSuchMessage(InvalidSpec):
    """A script has asked for a message that is not in flight."""


class NetworkRun:
    """A run of a `Network`, which is its seed and its steps. As the last line of a cell it shows the debugger.

    An action that does not apply raises `InvalidSpec`, and changes nothing. When a property is violated, the run
    stops there and sets `violation`; go `back` to continue. Get a run from `Network.run`, or from the ``run`` of a
    counterexample.

    Examples
    --------
    The members of this protocol pass each new message on to their peers:

    >>> from superlearner.otp import GenServer, Reply, cast
    >>> class Relay(GenServer):
    ...     def init(self, me, peers):
    ...         self.peers = peers
    ...         return []
    ...     def handle_cast(self, news, seen):
    ...         if news in seen:
    ...             return seen
    ...         for peer in self.peers:
    ...             cast(peer, news)
    ...         return [*seen, news]
    ...     def handle_call(self, request, sender, seen):
    ...         return Reply(len(seen), seen)
    >>> run = Network(Relay, nodes=3).run()
    >>> run.request("alpha", "hello")
    >>> run.in_flight
    [<cast alpha → beta: 'hello'>, <cast alpha → gamma: 'hello'>]

    Deliver one message, and lose the other:

    >>> to_beta, to_gamma = run.in_flight
    >>> run.deliver(to_beta)
    >>> run.drop(to_gamma)
    >>> run.states
    {'alpha': ['hello'], 'beta': ['hello'], 'gamma': []}

    As time passes, beta's copy reaches gamma. In another branch, a partition prevents that:

    >>> other = run.branch()
    >>> other.partition([["gamma"]])
    >>> other.sleep(1)
    >>> run.sleep(1)
    >>> run.ask("gamma"), other.ask("gamma")
    (1, 0)
    """

    def __init__(self, network: Network, seed: int = 0, script: Iterable[NetworkStep] = ()) -> None:
        if type(seed) is not int:
            raise InvalidSpec(f"seed={seed!r} must be an integer; nothing was run.")
        self.network = network
        self.seed = seed
        self._note = ""
        #: By step: its caption, and the cells that this points at.
        self._captions: dict[int, tuple[str, tuple[Position, ...]]] = {}
        self._annotator: Annotator | None = None
        #: The functions that close its world and those of its annotator.
        self._closers: list[Callable[[], object]] = []
        self._restart((), None)
        with self._world.active():
            self._world.replay(script)
        #: How many steps of a replay no longer applied.
        self.skipped = self._world.skipped
        #: The script, once it is known. Deriving it after every action would make a long run quadratic.
        self._script: tuple[NetworkStep, ...] | None = None

    def _restart(self, steps: Sequence[NetworkStep], trace: ProtocolTrace | None) -> None:
        """Execute steps from the start. A coroutine cannot be copied, so this is the only way back."""
        world = World(self.network, self.seed, recorder=None if trace is None else TraceRecorder(trace))
        close_world = weakref.finalize(self, _close, world)
        with world.active():
            world.begin()
            for step in steps:
                world.execute(step)

        for close in self._closers:
            close()
        self._world = world
        self._annotator = None
        self._closers = [close_world]

    @contextmanager
    def _annotating(self) -> Iterator[Annotator]:
        """Lend out the annotator. After an interrupt it may be in the middle of a step, so it is not kept."""
        annotator = self._annotator
        self._annotator = None
        if annotator is None:
            annotator = Annotator(self.network, self.seed)
            self._closers += [weakref.finalize(self, _close, world) for world in annotator.worlds]
        yield annotator
        self._annotator = annotator

    # -- Inspection

    @property
    def steps(self) -> list[NetworkStep]:
        """The steps so far."""
        return list(self._world.steps)

    @property
    def script(self) -> tuple[NetworkStep, ...]:
        """The steps that a replay is given; the others follow from the passing of time."""
        if self._script is None:
            self._script = self._world.script
        return self._script

    @property
    def time(self) -> float:
        """Simulated seconds since the start. Each member's own clock differs from this."""
        return self._world.time

    @property
    def states(self) -> dict[str, Any]:
        """The state of each running member, by name. Do not change them."""
        return self._world.states

    @property
    def in_flight(self) -> list[Message]:
        """The messages on their way, oldest first; each has a ``source``, a ``target`` and a ``value``."""
        return self._world.in_flight

    @property
    def messages(self) -> list[StepMessage]:
        """The messages of the last step: the one that it received, and then those that it sent.

        Each has a ``source``, a ``target``, a ``value``, and ``fields``: the parts of the value by the names that the
        receiving code gives them, or else by position.
        """
        with self._annotating() as annotator:
            return annotator.messages(self._world)

    @property
    def memo(self) -> dict[Any, Any]:
        """What the properties have remembered."""
        return self._world.memo

    @property
    def history(self) -> list[Operation]:
        """The operations of the clients."""
        return list(self._world.history)

    @property
    def messages_sent(self) -> int:
        """How many messages the members and clients have sent."""
        return self._world.messages_sent

    @property
    def writes(self) -> int:
        """How often the members have written to their disks."""
        return self._world.writes

    @property
    def has_printed(self) -> bool:
        """Whether a member or a client has printed something."""
        return self._world.printed_in is not None

    @property
    def violation(self) -> TracedViolation | None:
        """Why the run has failed, with the name of the ``property`` and its ``message``; None if it has not."""
        return self._world.violation

    @property
    def failing_line(self) -> str:
        """The source of the user's line at which the run has failed; empty if there is none."""
        return self._world.failure.line if self._world.failure else ""

    @property
    def requesters(self) -> list[str]:
        """The clients, or else the members, for which `request` can draw a request from the workload."""
        if not self.network.workload:
            return []
        return list(self.network.clients or self.network.classes)

    @property
    def trace(self) -> ProtocolTrace:
        """The recording that the debugger shows. The first use executes the run again."""
        trace = self._recording()
        with self._annotating() as annotator:
            annotator.annotate(trace, self._world.steps)
        for index, frame in enumerate(trace.frames):
            caption, look = self._captions.get(index, ("", ()))
            if (frame.caption, frame.look) != (caption, look):
                trace.frames[index] = replace(frame, caption=caption, look=look)
        return trace

    def _recording(self) -> ProtocolTrace:
        if self._world.recorder is None:
            self._script = self.script  # the new world will not know whether the run ended in a sleep
            self._restart(self.steps, ProtocolTrace(tuple(self.network.classes), tuple(self.network.clients)))
        assert self._world.recorder is not None
        trace = self._world.recorder.trace
        warnings = sorted(
            one for one in self._world.warnings if one.startswith((ASK_CHANGED_STATE, UNDECIDED))
        )
        trace.note = " ".join(filter(None, (self.network._note, self._note, *warnings)))  # noqa: SLF001
        trace.ordered = self.network.ordered
        trace.operations = operations_in(trace)
        return trace

    def ask(self, member: str, request: Any = "status") -> Any:
        """Return a member's reply to a call, without taking a step or having any effect.

        If the handler changes the member's state, the run is executed again to undo that.

        Parameters
        ----------
        member
            The name of a running member.
        request
            What its ``handle_call`` gets. The handler must reply without waiting.

        Examples
        --------
        >>> from superlearner.otp import GenServer, Reply
        >>> class Echo(GenServer):
        ...     def init(self):
        ...         return {}
        ...     def handle_call(self, request, sender, state):
        ...         return Reply(request, state)
        >>> Network(Echo).run().ask("alpha", "ping")
        'ping'
        """
        instance = self._world.instance_of(member)
        if instance is None:
            raise NoProcess(member)
        before = state_digest(instance)
        try:
            return self._world.ask(member, request)
        finally:
            if state_digest(instance) != before:
                self._adopt(self, self.steps)

    # -- Choosing messages

    def select(self, source: Names = None, target: Names = None, kind: str | None = None) -> list[Message]:
        """Return the messages in flight that match all given arguments, oldest first.

        Parameters
        ----------
        source, target
            The name of a member or client, or several names.
        kind
            What the protocol calls the message: ``"vote"`` matches the values ``"vote"`` and ``("vote", 3)``, and
            ``"Vote"`` the instances of that class. A message also matches its `Message.kind`, such as ``"reply"``.

        Examples
        --------
        >>> from superlearner.otp import GenServer, cast
        >>> class Greeter(GenServer):
        ...     def init(self, me, peers):
        ...         for peer in peers:
        ...             cast(peer, ("hello", me))
        ...         return {}
        >>> Network(Greeter).run().select(["alpha", "beta"], "gamma", "hello")
        [<cast alpha → gamma: ('hello', 'alpha')>, <cast beta → gamma: ('hello', 'beta')>]
        """
        if kind is not None and not isinstance(kind, str):
            raise InvalidSpec(f"kind={kind!r:.60} must be a string, such as 'vote'; nothing was done.")
        sources = self._all_known(source)
        targets = self._all_known(target)
        between = (one for one in self.in_flight if one.source in sources and one.target in targets)
        return [one for one in between if kind is None or is_of_kind(one, kind)]

    def oldest(self, source: Names = None, target: Names = None, kind: str | None = None) -> Message:
        """Return the first message that `select` finds; raise `InvalidSpec` if it finds none.

        Parameters
        ----------
        source, target, kind
            As for `select`: ``run.deliver(run.oldest("alpha", "beta"))``.
        """
        return self._at_least_one(source, target, kind)[0]

    def newest(self, source: Names = None, target: Names = None, kind: str | None = None) -> Message:
        """Return the last message that `select` finds; raise `InvalidSpec` if it finds none.

        Parameters
        ----------
        source, target, kind
            As for `select`: ``run.drop(run.newest(kind="vote"))``.
        """
        return self._at_least_one(source, target, kind)[-1]

    def _at_least_one(self, source: Names, target: Names, kind: str | None) -> list[Message]:
        if found := self.select(source, target, kind):
            return found
        criteria = {"of kind": kind, "from": source, "to": target}
        wanted = "".join(f" {label} {value!r}" for label, value in criteria.items() if value is not None)
        raise NoSuchMessage(f"No message{wanted} is in flight; nothing was done. See run.in_flight.")

    # -- Presentation

    def say(self, text: str, *look: tuple[str, Any]) -> None:
        """Give the last step a caption in the debugger, in place of any that it has.

        Parameters
        ----------
        text
            A sentence or two, in which ``**bold**`` is emphasized.
        *look
            The cells of the network's picture to point at, each as ``(row label, column)``.

        Examples
        --------
        >>> from superlearner.otp import GenServer
        >>> class Idle(GenServer):
        ...     def init(self):
        ...         return {}
        >>> run = Network(Idle).run()
        >>> run.kill("beta")
        >>> run.say("Beta **crashes**.")
        >>> run.trace.frames[1].caption
        'Beta **crashes**.'
        """
        if not isinstance(text, str):
            raise InvalidSpec(f"A caption must be a string, not {text!r:.60}; nothing was done.")
        try:
            positions = plain_positions(look)
        except TypeError as error:
            raise InvalidSpec(f"Invalid caption: {error}. Nothing was done.") from None
        self._captions[len(self._world.steps)] = text, positions

    def save(self, path: str | os.PathLike[str], step: int = -1) -> None:
        """Write the run to a file that needs neither Python nor a network connection. An existing file is replaced.

        Parameters
        ----------
        path
            A name that ends in ``.html`` for the debugger, or in ``.svg`` for a figure of one step, as in
            ``run.save("election.svg", step=4)``.
        step
            The step that a figure shows; by default the last.
        """
        from superlearner.views.debugger.files import save

        save(self.trace, path, step)

    def as_python(self) -> str:
        """Return the source of a function ``play(run)`` that takes this run's steps in a fresh run.

        It uses the ordinary actions if they give the same messages, variables and violation, and otherwise `take`.

        Examples
        --------
        >>> from superlearner.otp import GenServer, cast
        >>> class Greeter(GenServer):
        ...     def init(self, me, peers):
        ...         cast(peers[0], ("hello", me))
        ...         return {}
        >>> run = Network(Greeter).run()
        >>> run.drop(run.in_flight[0])
        >>> print(run.as_python().splitlines()[-1].strip())
        run.drop(run.oldest("alpha", "beta", "hello"))  # ('hello', 'alpha')
        """
        return python_script(self)

    # -- Actions

    def deliver(self, message: Message | str) -> None:
        """Deliver a message in flight. It is lost if its target is down.

        On an ordered link, only the oldest message from its source to its target can be delivered.

        Parameters
        ----------
        message
            One of `in_flight`, or its id in the `trace`.

        Examples
        --------
        >>> from superlearner.otp import GenServer, cast
        >>> class Greeter(GenServer):
        ...     def init(self, me, peers):
        ...         cast(peers[0], f"hello from {me}")
        ...         return "nothing yet"
        ...     def handle_cast(self, greeting, state):
        ...         return greeting
        >>> run = Network(Greeter, nodes=2).run()
        >>> run.deliver(run.in_flight[0])
        >>> run.states
        {'alpha': 'nothing yet', 'beta': 'hello from alpha'}
        """
        found = self._in_flight(message)
        if ahead := self._world.ahead_of(found):
            raise InvalidSpec(
                f"The link from {found.source} to {found.target} is ordered; nothing was done. "
                f"Deliver {ahead[0]!r:.80} first."
            )
        self._act("deliver", found.target, found.id)

    def deliver_all(
        self,
        source: Names = None,
        target: Names = None,
        kind: str | None = None,
        *,
        until: Callable[[], object] | None = None,
        limit: int = 200,
    ) -> list[Message]:
        """Deliver the matching messages, oldest first, until none is left or the run fails; return them.

        That includes the matching messages that these deliveries cause. No time passes.

        Parameters
        ----------
        source, target, kind
            As for `select`. With ``run.deliver_all(group, group)`` a group talks, while all other messages wait.
        until
            A condition that is tested before each delivery. The rest stays in flight once it holds.
        limit
            The most deliveries, since members may answer each other forever.
        """
        if type(limit) is not int or limit < 0:
            raise InvalidSpec(f"limit={limit!r:.60} must be an integer and not negative; nothing was done.")
        self._require_no_violation()
        delivered: list[Message] = []
        with self._all_or_nothing():  # on an ordered link, a message of another kind may be in the way
            while len(delivered) < limit and not self._has_reached(until):
                waiting = self.select(source, target, kind)
                if not waiting:
                    break
                self.deliver(waiting[0])
                delivered.append(waiting[0])
        return delivered

    def drop(self, message: Message | str) -> None:
        """Lose a message in flight; on an ordered link, also all others between the same two members.

        Parameters
        ----------
        message
            One of `in_flight`, as in ``run.drop(run.in_flight[0])``, or its id in the `trace`.
        """
        self._act("drop", detail=self._in_flight(message).id)

    def drop_all(self, source: Names = None, target: Names = None, kind: str | None = None) -> list[Message]:
        """Lose the matching messages, and return them.

        Parameters
        ----------
        source, target, kind
            As for `select`: ``run.drop_all(target="gamma")``.
        """
        self._require_no_violation()
        matching = self.select(source, target, kind)
        flying = self._world.flying
        for message in matching:
            if message.id in flying and self.violation is None:  # an ordered link loses several at once
                self.drop(message)
        return [message for message in matching if message.id not in flying]

    def duplicate(self, message: Message | str) -> None:
        """Put a copy of a message in flight; the original may have been delivered already.

        Parameters
        ----------
        message
            Any message of this run, as in ``run.duplicate(run.in_flight[0])``, or its id in the `trace`.
        """
        if self.network.ordered:
            raise InvalidSpec("An ordered link never duplicates a message; nothing was done.")
        original = self._find(message, self._world.messages.values(), "in this run")
        self._act("duplicate", detail=original.id)

    def timeout(self, member: str, *, until: Callable[[], object] | None = None) -> None:
        """Move a member's clock on to its next timer that has an effect, which fires.

        Where ``clock_jump`` is not among the faults, time passes for all members until its next timer has fired.

        Parameters
        ----------
        member
            The name of a running member or client that has a timer.
        until
            A condition, for code that may need several timers to act. The member times out until it holds, no timer
            is left or the run fails, but at most 100 times: ``run.timeout("beta", until=lambda: run.select("beta"))``.

        Examples
        --------
        >>> from superlearner.otp import GenServer, self_, send_after
        >>> class Follower(GenServer):
        ...     def init(self):
        ...         send_after(self_(), "election", 5)
        ...         return "follower"
        ...     def handle_info(self, message, role):
        ...         return "candidate"
        >>> run = Network(Follower, nodes=2).run()
        >>> run.timeout("beta")
        >>> run.states
        {'alpha': 'follower', 'beta': 'candidate'}
        """
        self._running(member)
        if until is None:
            self._timeout(member)
            return
        self._require_no_violation()
        for _ in range(_MAX_TIMEOUTS):
            if self._has_reached(until) or self._world.next_timer_of(member) == inf:
                break
            self._timeout(member)

    def _timeout(self, member: str) -> None:
        due = self._world.next_timer_of(member)
        if due == inf:
            raise InvalidSpec(f"{member} has no timer; nothing was done.")
        if "clock_jump" in self.network.allowed:
            self._act("timer", member, "effect")
        else:
            self._act("wait", at=due)

    def request(self, name: str, *request: Any) -> None:
        """Begin a client's operation, as in ``request("ann", "write", 25)``, or cast one message to a member.

        Parameters
        ----------
        name
            An idle client, or a running member.
        *request
            For a client, the name of a method and its arguments; for a member, one message. Without a request, one is
            drawn from the workload.

        Examples
        --------
        >>> from superlearner.otp import GenServer
        >>> class Total(GenServer):
        ...     def init(self):
        ...         return 0
        ...     def handle_cast(self, amount, total):
        ...         return total + amount
        >>> run = Network(Total, nodes=2).run()
        >>> run.request("alpha", 25)
        >>> run.states
        {'alpha': 25, 'beta': 0}
        """
        if self._running(name) in self._world.pending:
            raise InvalidSpec(f"{name} is still waiting for its last operation; nothing was done.")
        if not request:
            self._request_from_workload(name)
        else:
            self._act("request", name, self._valid_request(name, request))

    def _valid_request(self, name: str, request: tuple[Any, ...]) -> tuple[Any, ...]:
        client = self.network.clients.get(name)
        if client is None:
            wanted = "one message"
            is_valid = len(request) == 1
        else:
            wanted = "the name of a method and its arguments"
            is_valid = hasattr(client, str(request[0]))
        if not is_valid:
            raise InvalidSpec(f"A request to {name} is {wanted}, not {request!r:.60}; nothing was done.")
        return request

    def _request_from_workload(self, name: str) -> None:
        if name not in self.requesters:
            raise InvalidSpec(f"The Network has no workload for {name}; nothing was done. Pass the request.")
        earlier = sum(step.kind == "request" for step in self._world.steps)
        self._act("request", name, earlier + 1)

    def kill(self, member: str) -> None:
        """Stop a member as a power failure would. Its messages stay in flight.

        Parameters
        ----------
        member
            The name of a running member or client; see `restart` for an example.
        """
        self._act("kill", self._running(member))

    def lose_power(self, write: int = 1) -> str | None:
        """Take the last step again, with a power failure during one of its disk writes.

        That write is lost, and the member stays down until `restart`. What it sent before the write is in flight.

        Parameters
        ----------
        write
            Which of the step's writes fails, counting from 1.

        Returns
        -------
        str or None
            The member that has lost power. None, with the run unchanged, if the step made no such write, or if the
            last action let time pass, as `sleep` and `stabilize` do.

        Examples
        --------
        >>> from superlearner.otp import GenServer
        >>> class Saver(GenServer):
        ...     def init(self, me, peers, disk):
        ...         self.disk = disk
        ...         return disk.load() or "empty"
        ...     def handle_cast(self, value, state):
        ...         self.disk.save(value)
        ...         return value
        >>> run = Network(Saver, nodes=1, disk=True).run()
        >>> run.request("alpha", "full")
        >>> run.lose_power()
        'alpha'
        >>> run.restart("alpha")
        >>> run.states
        {'alpha': 'empty'}
        """
        if type(write) is not int or write < 1:
            raise InvalidSpec(f"write={write!r:.60} must be a positive integer; nothing was done.")
        self._require_no_violation()
        if not self.steps or write > self._world.writes_in_step:
            return None
        *earlier, last = self.steps
        if last.automatic or not last.member:
            return None
        recorder = self._world.recorder
        trace = None if recorder is None else truncated(recorder.trace, len(earlier))
        self._restart([*earlier, last._replace(failing_write=write)], trace)
        self._script = None
        return last.member

    def restart(self, member: str) -> None:
        """Start a member again from ``init``, with only its disk; kill it first if it is running.

        On ordered links, all messages in flight from it and to it are lost.

        Parameters
        ----------
        member
            The name of a member or client.

        Examples
        --------
        >>> from superlearner.otp import GenServer
        >>> class CountsStarts(GenServer):
        ...     def init(self, me, peers, disk):
        ...         disk.save((disk.load() or 0) + 1)
        ...         return disk.load()
        >>> run = Network(CountsStarts, nodes=2, disk=True).run()
        >>> run.kill("beta")
        >>> run.states
        {'alpha': 1}
        >>> run.restart("beta")
        >>> run.states
        {'alpha': 1, 'beta': 2}
        """
        self._act("restart", self._known(member))

    def partition(self, groups: Iterable[Iterable[str]]) -> None:
        """Lose all messages between groups, including those in flight, until `heal`.

        Parameters
        ----------
        groups
            Lists of names, as in ``run.partition([["alpha"], ["beta", "gamma"]])``. The members and clients that are
            not named form one more group.
        """
        self._act("partition", detail=self._all_groups(groups))

    def _all_groups(self, groups: Iterable[Iterable[str]]) -> tuple[tuple[str, ...], ...]:
        groups = list(groups)
        if any(isinstance(group, str) for group in groups):
            raise InvalidSpec(
                "Pass a list of groups, such as [['alpha'], ['beta', 'gamma']]; nothing was done."
            )
        named = [tuple(map(self._known, group)) for group in groups]
        rest = tuple(name for name in self._world.members if not any(name in group for group in named))
        return tuple(group for group in (*named, rest) if group)

    def heal(self) -> None:
        """End the partition."""
        self._act("heal")

    def sleep(self, seconds: Duration) -> None:
        """Let time pass: messages arrive and timers fire automatically, in time order.

        Parameters
        ----------
        seconds
            The simulated duration.

        Examples
        --------
        >>> from superlearner.otp import GenServer, self_, send_after
        >>> class Ticker(GenServer):
        ...     def init(self):
        ...         return self.handle_info("tick", -1)
        ...     def handle_info(self, message, ticks):
        ...         send_after(self_(), "tick", 1)
        ...         return ticks + 1
        >>> run = Network(Ticker, nodes=1).run()
        >>> run.sleep(3.5)
        >>> run.states
        {'alpha': 3}
        """
        duration = in_seconds(seconds, "seconds", "nothing was done")
        if not 0 <= duration < inf:
            raise InvalidSpec(f"seconds={seconds!r} must be finite and not negative; nothing was done.")
        self._act("wait", at=self.time + duration)

    def stabilize(self) -> None:
        """End the faults, and let time pass until the ``eventually`` properties hold or their deadline has passed."""
        self._act("stabilize")

    def take(
        self,
        kind: StepKind,
        subject: Any = None,
        detail: Any = None,
        *,
        at: Duration | None = None,
        failing_write: int = 0,
        id: StepId | None = None,
    ) -> None:
        """Take exactly one step, as in ``run.take("timer", "beta", "next", at=1.5)``. `as_python` writes such calls.

        Nothing happens automatically: timers and messages that are due by then wait, whatever the network's faults.

        Parameters
        ----------
        kind
            The kind of step, as in `steps`.
        subject
            Its message, its member, or the groups of a partition. Where messages can be duplicated, one that has
            been delivered can be delivered again.
        detail
            For a request, a tuple of what `request` takes, or its number in the workload. For a timer, where to stop
            firing timers: after the ``"next"``, at an ``"effect"`` of any kind, or at a ``"message"`` or disk write.
            ``"change"`` is like ``"effect"``, but misses changes that rounding or shortening the state hides.
        at
            Its `time`; by default now.
        failing_write
            The disk write of this step during which the power fails, counting from 1.
        id
            Its id, which seeds the network's ``link`` function; by default the next.
        """
        self._require_no_violation()
        time = self.time if at is None else in_seconds(at, "at", "nothing was done")
        if not self.time <= time < inf:
            raise InvalidSpec(f"at={at!r} must be finite and at least {self.time}; nothing was done.")
        if type(failing_write) is not int or failing_write < 0:
            raise InvalidSpec(f"failing_write={failing_write!r:.60} must be 0 or more; nothing was done.")
        if id is not None and not (isinstance(id, tuple) and list(map(type, id)) == [int, int]):
            raise InvalidSpec(f"id={id!r:.60} must be a pair of integers; nothing was done.")

        member, detail = self._member_and_detail(kind, subject, detail)
        step = NetworkStep(id or self._world.next_chosen_id(), time, kind, member, detail, failing_write)
        with self._all_or_nothing(), self._world.active():
            if not self._world.execute(step):
                raise InvalidSpec(f"The step '{step}' does not apply now; nothing was done.")
        self._script = None

    def _member_and_detail(self, kind: StepKind, subject: Any, detail: Any) -> tuple[str, Any]:
        """Return these fields of a `NetworkStep`, given the arguments of `take`."""
        match kind, subject, detail:
            case "deliver" | "drop" | "duplicate", _, None:
                message = self._find(subject, self._world.messages.values(), "in this run")
                return message.target if kind == "deliver" else "", message.id
            case "request", _, (_, *_):
                return self._known(subject), self._valid_request(subject, tuple(detail))
            case (
                ("request", _, int())
                | ("timer", _, "next" | "effect" | "change" | "message")
                | ("kill" | "restart", _, None)
            ):
                return self._known(subject), detail
            case "partition", [*groups], None:
                return "", self._all_groups(groups)
            case "heal" | "stabilize" | "wait", None, None:
                return "", "due" if kind == "wait" else None
        raise InvalidSpec(
            f"{(kind, subject, detail)!r:.80} is not a step; nothing was done. See help(run.take)."
        )

    def back(self, steps: int = 1) -> None:
        """Undo the last steps. The next action starts a branch.

        Parameters
        ----------
        steps
            How many of `steps` to undo. Each delivery and timer during a `sleep` is a step of its own.
        """
        done = self._world.steps
        if type(steps) is not int or not 0 <= steps <= len(done):
            raise InvalidSpec(f"Cannot go back {steps!r} steps: the run has {len(done)}. Nothing was done.")
        if steps:
            self._adopt(self, _keeping_last(done[:-steps]))

    def branch(self, step: int | None = None) -> NetworkRun:
        """Return an independent copy of this run.

        Parameters
        ----------
        step
            The step after which the copy ends; by default the last.
        """
        done = self._world.steps
        if step is not None and (type(step) is not int or not 0 <= step <= len(done)):
            raise InvalidSpec(f"Cannot branch at step {step!r}: the run has {len(done)}. Nothing was done.")
        other = NetworkRun(self.network, self.seed)
        if step in (None, len(done)):
            other.restore(self)
        else:
            other._adopt(self, _keeping_last(done[:step]))
        return other

    def restore(self, other: NetworkRun) -> None:
        """Make this run a copy of another, such as of an earlier `branch`."""
        self.network = other.network
        self.seed = other.seed
        self.skipped = other.skipped
        self._note = other._note
        self._adopt(other, other.steps)

    def _adopt(self, other: NetworkRun, steps: Sequence[NetworkStep]) -> None:
        """Execute the first steps of a run, and keep what it has recorded of them."""
        recorder = other._world.recorder
        script = other.script if len(steps) == len(other.steps) else None
        self._restart(steps, None if recorder is None else truncated(recorder.trace, len(steps)))
        self._script = script or self._world.script
        self._captions = {step: said for step, said in other._captions.items() if step <= len(steps)}

    def retry(self, network: Network | None = None) -> NetworkRun:
        """Return a run of the same steps on another network; those that no longer apply are `skipped`.

        Parameters
        ----------
        network
            By default, this run's network with the newest definitions of its classes, as after you have fixed them.
        """
        other = NetworkRun(network or self.network.redefined(), self.seed, self.script)
        other._note = replay_note(other, len(self.script))
        return other

    def _act(self, kind: StepKind, member: str = "", detail: Any = None, at: float = 0.0) -> None:
        self._require_no_violation()
        if (observer := current_observer.get()) is not None:
            observer.waiting()

        with self._all_or_nothing(), self._world.active():  # an interrupted step may be half done
            self._world.choose(kind, member, detail, at)
        self._script = None

    @contextmanager
    def _all_or_nothing(self) -> Iterator[None]:
        """Undo the steps of this block if it raises an exception."""
        before = len(self._world.steps)
        try:
            yield
        except BaseException:
            self._adopt(self, self._world.steps[:before])
            raise

    def _require_no_violation(self) -> None:
        if self.violation is not None:
            raise InvalidSpec(
                f"The run has failed ({self.violation.message}); nothing was done. Go back first."
            )

    def _has_reached(self, until: Callable[[], object] | None) -> bool:
        """Return whether a repeated action must end."""
        if until is not None and not callable(until):
            raise InvalidSpec(f"until={until!r:.60} must be a function without arguments; nothing was done.")
        return self.violation is not None or (until is not None and bool(until()))

    def _all_known(self, names: Names) -> Collection[str]:
        if names is None:
            return self._world.members
        if isinstance(names, str) or not isinstance(names, Collection):
            return [self._known(names)]
        return [self._known(name) for name in names]

    def _known(self, name: str) -> str:
        if not isinstance(name, str) or name not in self._world.members:
            raise InvalidSpec(f"{name!r} is not one of {', '.join(self._world.members)}; nothing was done.")
        return name

    def _running(self, name: str) -> str:
        if self._world.instance_of(self._known(name)) is None:
            raise InvalidSpec(f"{name} is down; nothing was done. Restart it first.")
        return name

    def _in_flight(self, message: Message | str) -> Message:
        return self._find(message, self._world.flying.values(), "in flight")

    def _find(self, message: Message | str, among: Iterable[Message], where: str) -> Message:
        key = message_key(message.id) if isinstance(message, Message) else message
        for one in among:
            if message_key(one.id) == key:
                return one
        raise InvalidSpec(f"{message!r:.80} is not {where}; nothing was done. Choose one from run.in_flight.")

    def __repr__(self) -> str:
        status = f"failed: {self.violation.message}" if self.violation else f"{len(self.in_flight)} in flight"
        return f"<NetworkRun at step {len(self._world.steps)}, {status}> {self.network._note}".rstrip()  # noqa: SLF001

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, Any]:
        from superlearner.views.debugger.display import displayed

        return displayed(self)


def replay_note(run: NetworkRun | World, steps: int) -> str:
    """Describe the result of replaying `steps` steps."""
    verb = "was" if run.skipped == 1 else "were"
    skipped = (
        f" {run.skipped} of its {steps} steps no longer applied, and {verb} skipped." if run.skipped else ""
    )
    if run.violation is not None:
        return f"The run still fails.{skipped}"
    return f"This run no longer fails.{skipped} Only a new search can tell whether other runs do."


def _keeping_last(steps: Sequence[NetworkStep]) -> list[NetworkStep]:
    """Mark the automatic steps at the end as chosen: the step that they led up to is gone."""
    end = len(steps)
    while end > 0 and steps[end - 1].automatic:
        end -= 1
    trailing = [step._replace(automatic=False) for step in steps[end:]]
    return [*steps[:end], *trailing]


def _close(world: World) -> None:
    """Stop the members of an abandoned run; later, if a step is running in this thread or another.

    The garbage collector may call this anywhere, so it must not wait for a lock.
    """
    _abandoned.append(world)
    if handlers.began or not exclusive.acquire(blocking=False):
        return
    try:
        while _abandoned:
            _abandoned.pop().close()
    finally:
        exclusive.release()
