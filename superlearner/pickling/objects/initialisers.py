"""Finds the attributes that a class gives to each new object, which its methods may therefore rely on.

It reads the bytecode of ``__init__``, and of the base classes' and the object's methods that this calls. It does not
see ``setattr``, or a function that gets the object as an argument.
"""

import dis
import inspect
from collections.abc import Iterator, Sequence
from types import FunctionType

POST_INITS = ("__post_init__", "__attrs_post_init__", "model_post_init")
_NO_FALL_THROUGH = frozenset(
    {
        "RETURN_VALUE",
        "RAISE_VARARGS",
        "RERAISE",
        "JUMP_FORWARD",
        "JUMP_BACKWARD",
        "JUMP_BACKWARD_NO_INTERRUPT",
    }
)


def initialised_names(cls: type, constructors: Sequence[str] = ("__init__", *POST_INITS)) -> set[str]:
    """Return the attributes that constructing an object always assigns, except those that its start hook may assign.

    >>> class Account:
    ...     def __init__(self, owner=None):
    ...         self.balance = 0
    ...         if owner:
    ...             self.owner = owner
    >>> initialised_names(Account)
    {'balance'}
    """
    names = set()
    for method in constructors:
        names |= _Method(cls, cls.__mro__, method).always_assigned()
    return names.difference(*_Method(cls, cls.__mro__, "__actor_start__").assigned)


class _Method:
    """The first method with this `name` in `bases`, as it runs on an object of `cls`."""

    def __init__(self, cls: type, bases: Sequence[type], name: str, callers: tuple[object, ...] = ()) -> None:
        self._steps: list[dis.Instruction] = []
        #: For each step: the attributes that it assigns.
        self.assigned: list[set[str]] = []
        owner = next((base for base in bases if name in vars(base)), None)
        function = None if owner is None else vars(owner)[name]
        if owner is None or type(function) is not FunctionType or function in callers:
            return
        code = getattr(inspect.unwrap(function), "__code__", function.__code__)
        if not code.co_argcount:
            return

        self._steps = [step for step in dis.get_instructions(code) if step.opname != "EXTENDED_ARG"]
        self._positions = {step.start_offset: position for position, step in enumerate(self._steps)}
        callers = (*callers, function)
        is_on_self = False
        for step in self._steps:
            if is_on_self and step.opname == "STORE_ATTR":
                names = {step.argval}
            elif is_on_self and step.opname == "LOAD_ATTR" and _is_for_call(step):
                names = _Method(cls, cls.__mro__, step.argval, callers).always_assigned()
            elif step.opname in ("LOAD_SUPER_ATTR", "LOAD_ATTR") and step.argval == name:
                names = _Method(cls, bases[bases.index(owner) + 1 :], name, callers).always_assigned()
            else:
                names = set()
            self.assigned.append(names)
            is_on_self = _loaded_variable(step) == code.co_varnames[0]

    def always_assigned(self) -> set[str]:
        """Return the attributes that are assigned on every path to a ``return``, if nothing raises on the way."""
        if not self._steps:
            return set()
        before: dict[int, set[str]] = {0: set()}
        pending = [0]
        while pending:
            position = pending.pop()
            after = before[position] | self.assigned[position]
            for following in self._following(position):
                common = before.get(following, after) & after
                if before.get(following) != common:
                    before[following] = common
                    pending.append(following)
        returns = [
            names for position, names in before.items() if self._steps[position].opname == "RETURN_VALUE"
        ]
        return set.intersection(*returns) if returns else set()

    def _following(self, position: int) -> Iterator[int]:
        step = self._steps[position]
        if step.opname not in _NO_FALL_THROUGH:
            yield position + 1
        if step.jump_target is not None:
            yield self._positions[step.jump_target]


def _is_for_call(step: dis.Instruction) -> bool:
    return bool((step.arg or 0) & 1)


def _loaded_variable(step: dis.Instruction) -> str | None:
    """Return the local variable that an instruction leaves on top of the stack; one may load or store two."""
    if "LOAD_FAST" not in step.opname and step.opname != "LOAD_DEREF":
        return None
    return str(step.argval[-1] if isinstance(step.argval, tuple) else step.argval)
