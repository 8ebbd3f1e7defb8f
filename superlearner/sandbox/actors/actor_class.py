"""`ActorClass`: what a proxy knows about the class of its actor.

>>> class Counter:
...     n = 0
...     def add(self, amount=1): ...
>>> found = ActorClass.of(Counter)
>>> found.attributes, str(found.methods["add"][1])
(('n',), '(amount=1)')
"""

import dis
import inspect
import types
from collections.abc import Callable, Mapping
from dataclasses import field
from typing import Any

from superlearner._util.immutable import immutable
from superlearner._util.signatures import signature_of
from superlearner._util.stored_names import stored_in
from superlearner.core.inspection import Method

#: The types of default values that every client can unpickle.
_PLAIN = (bool, bytes, float, int, str, type(None))


@stored_in("sandbox.host.actor")
@immutable
class ActorClass:
    """The description of an actor's class, for proxies that cannot import the class."""

    name: str
    doc: str | None = None
    #: Public method -> its docstring and signature.
    methods: Mapping[str, tuple[str | None, inspect.Signature | None]] = field(default_factory=dict)
    #: Public attributes and properties of the class.
    attributes: tuple[str, ...] = ()
    #: Whether replies wait until their effect is stored, so that a call may be repeated.
    durable: bool = False
    #: Unique to each created actor, even under a reused name; empty for actors of earlier releases.
    made: str = ""
    #: Whether the object may have a ``key`` that is not in `attributes`; earlier releases did not check.
    may_have_key: bool = True

    @classmethod
    def of(
        cls, described: type, *, durable: bool = False, made: str = "", instance: Any = None
    ) -> ActorClass:
        """Describe a class; with an `instance`, also its attributes that the proxy's own names would hide."""
        methods = {}
        attributes = []
        for name in dir(described):
            if is_private(name):
                continue
            member = getattr(described, name, None)
            if callable(member):
                bound = not inspect.isfunction(inspect.getattr_static(described, name))
                methods[name] = (inspect.getdoc(member), _signature(member, bound=bound))
            else:
                attributes.append(name)

        own = set(getattr(instance, "__dict__", ()))
        if _assigns(described, "key"):
            own.add("key")
        attributes += [name for name in ("key", "result") if name in own and name not in attributes]
        doc = inspect.getdoc(described)
        return cls(described.__name__, doc, methods, tuple(attributes), durable, made, _is_dynamic(described))


def public_methods(cls: type) -> tuple[Method, ...]:
    """Return a class's public methods in the order of their definition, without running any of its descriptors."""
    methods = []
    for name in dict.fromkeys(name for base in cls.__mro__ for name in vars(base) if not is_private(name)):
        member = inspect.getattr_static(cls, name)
        function = member.__func__ if type(member) in (staticmethod, classmethod) else member
        if callable(function) and not inspect.isclass(function):
            signature = _signature(function, bound=type(member) is staticmethod)
            parameters = "(...)" if signature is None else str(signature).replace("=Ellipsis", "=...")
            doc, _, _ = (inspect.getdoc(function) or "").partition("\n")
            methods.append(Method(name, name + parameters, doc))
    return tuple(methods)


def is_private(name: str) -> bool:
    """Return whether a proxy may not use the attribute `name`."""
    return name.startswith("_") and name != "__call__"


def members_of(cls: type) -> list[Any]:
    """Return the attributes that a class and its bases define, including overridden ones."""
    return [member for base in cls.__mro__ for member in vars(base).values()]


def _code_of(cls: type) -> list[types.CodeType]:
    functions = (inspect.unwrap(member) for member in members_of(cls) if inspect.isfunction(member))
    return [function.__code__ for function in functions if inspect.isfunction(function)]


def _is_dynamic(cls: type) -> bool:
    """Return whether objects of a class may have attributes that its code does not assign by name."""
    return hasattr(cls, "__getattr__") or any(
        not {"setattr", "__setattr__", "__dict__", "vars"}.isdisjoint(code.co_names) for code in _code_of(cls)
    )


def _assigns(cls: type, attribute: str) -> bool:
    return any(
        step.opname == "STORE_ATTR" and step.argval == attribute
        for code in _code_of(cls)
        if attribute in code.co_names
        for step in dis.get_instructions(code)
    )


def _signature(member: Callable[..., Any], *, bound: bool) -> inspect.Signature | None:
    """Return a method's signature without ``self``, and without objects that a client may not be able to import."""
    try:
        found = signature_of(member)
    except TypeError, ValueError:  # written in C, or a decorator hides it
        return None
    parameters = list(found.parameters.values())
    if not bound and parameters and parameters[0].kind is not inspect.Parameter.VAR_POSITIONAL:
        parameters = parameters[1:]
    return inspect.Signature([p.replace(default=_shown(p.default), annotation=p.empty) for p in parameters])


def _shown(default: Any) -> Any:
    return default if default is inspect.Parameter.empty or isinstance(default, _PLAIN) else ...


def why_code_change_is_unused(cls: Any) -> str | None:
    """Return a warning if an actor's class defines the conversion hook of a GenServer."""
    if not callable(getattr(cls, "code_change", None)):
        return None
    return (
        f"{cls.__name__}.code_change converts nothing: only a GenServer has that hook, and {cls.__name__} is an actor. "
        "Convert its state in __setstate__ instead."
    )
