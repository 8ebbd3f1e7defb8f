"""Converts the frames that are classes to lists for msgpack, ``[class name, *fields]``, and back.

A field may hold tuples and named tuples, also inside lists, dicts and unions. They arrive as lists, and are rebuilt
from the field's annotation.

A sandbox may be corrupt, so its data only ever selects one of a codec's own classes: nothing is imported, unpickled or
evaluated for it. The types of plain values are not checked.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import cache
from itertools import repeat
from types import UnionType
from typing import Any, Union, get_args, get_origin, get_type_hints


class Frame:
    """The base of the frames that are classes. Each is `immutable_kw_only`."""

    __slots__ = ()


#: Rebuilds a value that msgpack has unpacked.
_Reader = Callable[[Any], Any]


def encode(frame: Frame) -> list[Any]:
    """Return a frame as a list that msgpack can pack."""
    cls = type(frame)
    return [cls.__name__, *map(getattr, repeat(frame), _layout(cls).names)]


class Codec[Decoded: Frame]:
    """Decodes the frames of a union of classes.

    >>> from superlearner.sandbox.protocol.stopping import Ended, Halted
    >>> codec = Codec(Ended | Halted)
    >>> encode(Halted(order=7, is_idle_actor=False))
    ['Halted', 7, False]
    >>> codec.decode(["Ended", ["shutdown", "closing time"], False])
    Ended(reason=('shutdown', 'closing time'), blames_request=False)
    >>> codec.decode(["Halted", 7]), codec.decode(["Unknown"])
    (None, None)
    """

    def __init__(self, union: object) -> None:
        self.classes: tuple[type[Decoded], ...] = get_args(union)
        self._by_name = {cls.__name__: cls for cls in self.classes}
        assert len(self._by_name) == len(self.classes), "two frames have the same name"

    def decode(self, plain: Sequence[Any]) -> Decoded | None:
        """Return the frame in a list; None if its name is unknown, or it has the wrong number of fields.

        Raises TypeError or ValueError if a field does not have the shape of its annotation.
        """
        name = plain[0]
        if type(name) is not str or name not in self._by_name:
            return None
        layout = _layout(self._by_name[name])
        return layout.build(plain[1:]) if len(plain) == layout.length else None

    def recognises(self, plain: Sequence[Any]) -> bool:
        """Return whether a list from a trusted sender names one of these frames."""
        return plain[0] in self._by_name

    def prepare(self) -> None:
        """Do now what is otherwise done on the first use of each class, so that forked hosts share it."""
        for cls in self.classes:
            _layout(cls)
            _ = cls.__init__  # compiles it


class _Layout:
    """The fields of a frame or a named tuple."""

    def __init__(self, cls: type) -> None:
        self._cls = cls
        hints = get_type_hints(cls)
        self.names = tuple(hints)
        #: Of an encoded frame, with its name.
        self.length = 1 + len(hints)
        self._readers = [(name, read) for name, hint in hints.items() if (read := _reader(hint)) is not None]

    def build(self, values: Sequence[Any]) -> Any:
        arguments = dict(zip(self.names, values, strict=True))
        for name, read in self._readers:
            arguments[name] = read(arguments[name])
        return self._cls(**arguments)


_layout: Callable[[type], _Layout] = cache(_Layout)


def _reader(annotation: Any) -> _Reader | None:
    """Return the reader for an annotation; None if its values arrive as they were sent."""
    if hasattr(annotation, "_fields"):
        return _layout(annotation).build
    origin = get_origin(annotation)
    arguments = get_args(annotation)
    if origin in (Union, UnionType):
        return _union_reader(arguments)
    if origin is tuple and arguments[-1] is not ...:
        readers = [_reader(argument) or _unchanged for argument in arguments]
        return lambda items: tuple([read(item) for read, item in zip(readers, items, strict=True)])
    if origin is tuple:
        read_item = _reader(arguments[0]) or _unchanged
        return lambda items: tuple(map(read_item, items))
    if origin in (list, Sequence) and (read_element := _reader(arguments[0])) is not None:
        return lambda items: list(map(read_element, items))
    if origin in (dict, Mapping) and (read_value := _reader(arguments[1])) is not None:
        return lambda items: {key: read_value(item) for key, item in dict(items).items()}
    return None


def _union_reader(members: tuple[Any, ...]) -> _Reader | None:
    """Return the reader for a union, of which at most one member may need a reader."""
    found = [(member, read) for member in members if (read := _reader(member)) is not None]
    if not found:
        return None
    [(member, read)] = found
    form = dict if get_origin(member) in (dict, Mapping) else list
    return lambda value: read(value) if type(value) is form else value


def _unchanged(value: Any) -> Any:
    return value
