"""Seeded histories of calls, edits, reloads, rollbacks, crashes and old clients, run on a sandbox and on plain pickle.

The reference imports the same source from a file. At each change of version, its old module dumps the state and the new
one loads it. It departs from pickle only where a reload is meant to: see `Reference`.
"""

import dataclasses
import enum
import functools
import importlib.util
import io
import pickle
import random
import sys
import types
import warnings
from collections import Counter
from contextlib import contextmanager

import pytest

import superlearner as sl
from superlearner.errors import ClassMismatch, ReloadFailed

MODULE = "generated_ledger"
SOURCE = """
import collections, dataclasses, enum, functools
import superlearner as sl

RATE = {v.rate}

class Colour(enum.Enum):
    {members}
    def run(self): return self.name, self.value, {v.colour_body}

@dataclasses.dataclass(frozen=True, slots={v.slots})
class {v.key}:
    {fields}
    def run(self): return dataclasses.asdict(self), {v.key_body}
{aliases}

class Node:
    def __init__(self):
        self.count = 0
    def run(self):
        self.count += {v.node_body}
        return self.count
    @classmethod
    def make(cls): return cls()

def fee(): return {v.fee_body} * RATE

def closure_over(ledger, value):
    def closure():
        ledger.total += RATE
        return value, Node()
    return closure

class Ledger:
    def __init__(self):
        self.total = 0
        self.pool = [self]

    def run(self, *values):
        self.total += {v.ledger_body}
        return self.total, values

    def key(self, n):
        return [n % 5, list(Colour)[n % len(Colour)], {v.key}(number=n % 4{required})][n % 3]

    def pick(self, n, kinds=object):
        found = [one for one in self.pool if isinstance(one, kinds)]
        return found[n % len(found)] if found else None

    def create(self, kind, n):
        other = self.pick(n)
        match kind:
            case "node": return Node()
            case "key": return self.key(n)
            case "list": return [other]
            case "tuple": return other, self.key(n)
            case "set": return {{self.key(n), self.key(n + 1)}}
            case "dict": return {{self.key(n): other}}
            case "durable": return sl.DurableDict({{self.key(n): other, self.key(n + 1): Node()}})
            case "factory": return collections.defaultdict([Node, Node.make, fee][n % 3])
            case "method": return self.pick(n, (Ledger, Node, Colour, {v.key})).run
            case "partial": return functools.partial(self.run, other)
            case "unbound": return functools.partial(Ledger.run, self)
            case "builtin": return functools.partial((self.pick(n, list) or self.pool).append, self.key(n))
            case "function": return fee
            case "closure": return closure_over(self, other)

    def apply(self, steps, key=None):
        for kind, n, m in steps:
            if kind != "link":
                self.pool.append(self.create(kind, n))
            elif isinstance(holder := self.pick(n, (Node, dict, sl.DurableDict)), Node):
                holder.link = self.pick(m)
            elif holder is not None:
                holder[self.key(m) if key is None else key] = self.pick(m)
        results = [one() for one in list(self.pool) if callable(one)]
        return describe((self, results), [])

def describe(obj, seen):
    kind = type(obj)
    if kind in (int, str, type(None)):
        return obj
    if kind is Colour or kind is {v.key}:
        return kind.__name__, obj.run()
    if kind is tuple:
        return [describe(one, seen) for one in obj]
    if callable(obj):
        return kind.__name__, obj is fee, describe(getattr(obj, "__self__", None), seen)
    for number, earlier in enumerate(seen):
        if earlier is obj:
            return "same as", number
    seen.append(obj)
    if kind is set:
        return sorted(repr((describe(one, seen), one in obj)) for one in obj)
    if kind is list:
        return describe(tuple(obj), seen)
    if kind is Node or kind is Ledger:
        return kind.__name__, describe(tuple(sorted(vars(obj).items())), seen)
    if isinstance(obj, dict | sl.DurableDict):
        default = getattr(obj, "default_factory", int)()
        return kind.__name__, describe((default, *((key, obj.get(key)) for key in obj)), seen)
    return "an outdated", kind.__name__

class Server(sl.otp.GenServer):
    def init(self): return Ledger()
    def handle_call(self, request, sender, ledger): return sl.otp.Reply(ledger.apply(*request), ledger)

class ConvertingServer(Server):
    def code_change(self, old_version, ledger): return ledger
    def revision(self): return {v.ledger_body}, {v.node_body}, {v.key_body}
"""
STEPS = (
    *("node", "key", "list", "tuple", "set", "dict", "durable", "factory"),
    *("method", "partial", "unbound", "builtin", "function", "closure"),
    *["link"] * 4,
)
BODIES = ("rate", "colour_body", "key_body", "node_body", "fee_body", "ledger_body")
KEY_NAMES = ("Key", "Code", "Tag")


@dataclasses.dataclass(frozen=True)
class Version:
    slots: bool
    rate: int = 1
    colour_body: int = 1
    key_body: int = 1
    node_body: int = 1
    fee_body: int = 1
    ledger_body: int = 1
    members: tuple[str, ...] = ("RED", "GREEN", "BLUE")
    fields: tuple[str, ...] = ("number: int = 0",)
    key: str = "Key"

    def edited(self, rng):
        """Return the version after one edit."""
        change = functools.partial(dataclasses.replace, self)
        n = rng.randrange(2, 10**6)
        match rng.choice(["body"] * 10 + ["shuffle", "field", "rename"] * 2 + ["member", "required"]):
            case "shuffle":
                return change(members=tuple(rng.sample(self.members, len(self.members))))
            case "field":
                *first, last = self.fields
                return change(fields=(*first, f"field{n}: int = {n}", last))
            case "rename":
                return change(key=KEY_NAMES[min(KEY_NAMES.index(self.key) + 1, 2)])
            case "member":
                return change(members=(*self.members[1:], f"SHADE{n}"))
            case "required" if not self.required:
                return change(fields=("required: int", *self.fields))
        return change(**{rng.choice(BODIES): n})

    @property
    def required(self):
        return {"required": 0} if "required: int" in self.fields else {}

    @property
    def source(self):
        return SOURCE.format(
            v=self,
            members="; ".join(f"{name} = {value}" for value, name in enumerate(self.members)),
            fields="; ".join(self.fields),
            aliases="\n".join(f"{old} = {self.key}" for old in KEY_NAMES[: KEY_NAMES.index(self.key)]),
            required=", required=0" if self.required else "",
        )


@contextmanager
def imported_as(name, module):
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(sys.modules, name, module)
        yield module


class Unfit(Exception):
    """The state has an enum member that no longer exists, or lacks a field without a default."""


def member_by_name(cls, name):
    if name not in cls.__members__:
        raise Unfit(name)
    return cls[name]


def fields_by_name(cls, values):
    try:
        return cls(**{name: value for name, value in values.items() if name in cls.__dataclass_fields__})
    except TypeError as error:
        raise Unfit(error) from None


class Reference(pickle.Pickler):
    """Plain pickle, except that enum members and fields match by name, and closures keep their variables."""

    def reducer_override(self, obj):
        if isinstance(obj, enum.Enum):
            return member_by_name, (type(obj), obj.name)
        if dataclasses.is_dataclass(type(obj)):
            return fields_by_name, (type(obj), dataclasses.asdict(obj))
        if isinstance(obj, types.FunctionType) and obj.__name__ == "closure":
            return sys.modules[MODULE].closure_over, tuple(cell.cell_contents for cell in obj.__closure__)
        return NotImplemented


class History:
    """One history; `run` raises `AssertionError` where the sandbox differs from the reference."""

    def __init__(self, seed, cluster, folder):
        self.rng = random.Random(seed)
        self.cluster = cluster
        self.folder = folder
        self.name = f"ledger-{seed}"
        self.kind = self.rng.choice(["Ledger", "Ledger", "Server", "ConvertingServer"])
        self.versions = [Version(slots=self.rng.random() < 0.5)]
        self.counts = Counter()
        self.log = [f"seed {seed}", self.kind]
        self.module = self.import_file(self.versions[0])
        self.expected = self.module.Ledger()
        self.second_client()

    def import_file(self, version):
        file = self.folder / f"{MODULE}.py"
        file.write_text(version.source)
        module = importlib.util.module_from_spec(importlib.util.spec_from_file_location(MODULE, file))
        with imported_as(MODULE, module):
            exec(
                compile(file.read_text("utf-8"), file, "exec"), vars(module)
            )  # cached bytecode would miss a quick edit
        return module

    def run_cell(self, version):
        with imported_as("__main__", self.notebook):
            exec(version.source, vars(self.notebook))

    def run(self):
        with imported_as("__main__", self.notebook):
            cls = getattr(self.notebook, self.kind)
            if self.kind == "Ledger":
                self.cluster.actor(cls, name=self.name, durable=True)
            else:
                self.cluster.create_sandbox(self.name, cls, checkpoint=sl.Checkpoint(durability="reply"))
        self.sandbox = self.cluster.sandbox(self.name)
        self.call(steps=10)
        events = [self.reload, self.reload, self.roll_back, self.crash, self.second_client]
        for event in self.rng.sample(events, 4):
            self.log.append(event.__name__)
            event()
            self.call(steps=3)
        if len(self.versions) > 1:
            self.old_client()  # last, since the sandbox keeps its objects unconverted
        self.cluster.destroy_sandbox(self.name)
        return self.counts

    def call(self, steps):
        rng = self.rng
        steps = [(rng.choice(STEPS), rng.randrange(60), rng.randrange(60)) for _ in range(steps)]
        version = self.versions[-1]
        number = rng.randrange(8)

        def arguments(module):
            return steps, getattr(module, version.key)(
                number=number, **version.required
            ) if number < 4 else None

        got = self.send(*arguments(self.notebook))
        expected = self.expected.apply(*arguments(self.module))
        assert got == expected, f"{self.log}\n{got}\n{expected}"

    def send(self, steps, key):
        with imported_as("__main__", self.notebook):
            if self.kind == "Ledger":
                return self.cluster.actor(self.name).apply(steps, key).result()
            return self.sandbox.call(self.kind, (steps, key))

    def old_client(self):
        """Send a key from a program with an earlier version; unless it is refused, the result is the same."""
        old = self.rng.choice(self.versions[:-1])
        current = self.versions[-1]
        self.log += ["old client", old]
        self.notebook = types.ModuleType("__main__")
        self.run_cell(old)
        steps = [("dict", 2, 0), *(("link", n, 0) for n in range(6))]
        try:
            with warnings.catch_warnings(action="ignore"):  # of the classes in the reply
                got = self.send(steps, getattr(self.notebook, old.key)(number=2, **old.required))
        except ClassMismatch as error:
            if error.definite:
                self.counts["old clients refused"] += 1
                return
            raise
        expected = self.expected.apply(steps, getattr(self.module, current.key)(number=2, **current.required))
        assert got == expected, f"{self.log}\n{got}\n{expected}"

    def crash(self):
        self.cluster.chaos.kill_sandbox(self.name)

    def second_client(self):
        """Continue in a program that has only the running version."""
        self.notebook = types.ModuleType("__main__")
        self.run_cell(self.versions[-1])

    def reload(self):
        version = self.versions[-1]
        for _ in range(self.rng.randrange(4)):
            version = version.edited(self.rng)
        self.run_cell(version)
        before = self.sandbox.versions()
        if not self.change(
            version, functools.partial(self.sandbox.reload, getattr(self.notebook, self.kind))
        ):
            self.second_client()
        elif self.sandbox.versions() != before:
            self.versions.append(version)

    def roll_back(self):
        if len(self.versions) > 1 and self.change(self.versions[-2], self.sandbox.roll_back):
            self.versions.pop()
            self.second_client()

    def change(self, version, operation):
        """Move both sides to a version, and return True; or check that both refuse it."""
        self.log.append(version)
        self.counts["changes"] += 1
        file = io.BytesIO()
        with imported_as(MODULE, self.module):
            Reference(file).dump(self.expected)
        module = self.import_file(version)
        vars(module).setdefault(
            self.versions[-1].key, getattr(module, version.key)
        )  # a rollback undoes a rename

        with imported_as("__main__", self.notebook), warnings.catch_warnings(action="error"):
            try:
                with imported_as(MODULE, module):
                    self.expected = pickle.loads(file.getvalue())
            except Unfit:
                with pytest.raises(ReloadFailed, match="lack"):
                    operation(accept_edits=[version.key])
                self.counts["refused"] += 1
                return False
            try:
                operation()
            except ReloadFailed as error:
                # Only a rollback removes a field, whose values a class with slots cannot keep.
                is_due = version.slots and set(self.versions[-1].fields) - set(version.fields)
                if not (is_due and "would be dropped" in str(error)):
                    raise
                self.counts["accepted"] += 1
                operation(accept_edits=[version.key])
        self.module = module
        return True
