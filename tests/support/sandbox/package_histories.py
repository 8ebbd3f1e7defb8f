"""Seeded histories of a package's upgrades, with restarts, crashes and clients that still run earlier versions.

A name keeps its stem when it is renamed, as from ``m3`` to ``m3_7``, so the reference knows what each value means. The
sandbox does not, and must either agree with the reference or refuse. It must not refuse after the edits that the
manual calls safe.
"""

import dataclasses
import itertools
import random
import types
from collections import Counter

import superlearner as sl
from superlearner.errors import ClassMismatch, NotSerializable, SuperlearnerError
from tests.support.sandbox.reload_histories import imported_as

SOURCE = """
import dataclasses, enum, typing
import superlearner as sl
from superlearner.pickling.objects.durable_dict import peek_items

class Status(enum.Enum): {Status}
class Rights(enum.IntFlag): {Rights}
class Point(typing.NamedTuple): {Point}
@dataclasses.dataclass(frozen=True, slots=True)
class Price: {Price}
@dataclasses.dataclass(slots=True)
class Order: {Order}

def describe(value):
    cls = type(value)
    if isinstance(value, enum.Enum):
        return cls.__name__, dict.fromkeys(str(value.name).split("|"))
    return cls.__name__, {{name: getattr(value, name, "unset") for name in cls.__match_args__}}

class Desk:
    def __init__(self):
        self.plain = {{}}
        self.durable = sl.DurableDict()

    def put(self, place, key, value):
        getattr(self, place)[key] = value
        return describe(value)

    def get(self, place, key):
        return getattr(self, place)[key]

    def contents(self):
        # A lookup would make the next checkpoint rewrite the item, and hide a record that is left behind.
        places = {{"plain": self.plain.items(), "durable": peek_items(self.durable)}}
        return {{(place, key): describe(value) for place in places for key, value in places[place]}}

class Server(sl.otp.GenServer):
    def init(self): return Desk()
    def handle_call(self, request, sender, desk): return sl.otp.Reply(getattr(desk, request[0])(*request[1:]), desk)
"""
ENUMS = ("Status", "Rights")
CLASSES = (*ENUMS, "Point", "Price", "Order")
#: Where a package is installed; both folders are on the nodes' path.
FOLDERS = ("site-packages", "editable")


def stem(name):
    return name.partition("_")[0]


@dataclasses.dataclass(frozen=True)
class Version:
    #: Also the default of all fields, so a stored default differs from that of any later version.
    number: int
    #: The members or fields of each class. A field whose name begins with "r" is required.
    names: dict[str, list[str]]

    def edited(self, rng, numbers):
        """Return the version after one edit."""
        number = next(numbers)
        cls = rng.choice(CLASSES)
        names = list(self.names[cls])
        at = rng.randrange(len(names))
        match rng.choice(["insert", "shuffle"] * 7 + ["rename", "rename", "remove", "replace", "require"]):
            case "shuffle":
                rng.shuffle(names)
            case "rename":
                names[at] = f"{stem(names[at])}_{number}"
            case "remove" if len(names) > 2:
                del names[at]
            case "replace":
                names[at] = f"m{number}"
            case "require":
                names.insert(0, f"r{number}")
            case _:
                names.insert(rng.randrange(len(names) + 1), f"m{number}")
        names.sort(key=lambda name: not name.startswith("r"))
        return Version(number, self.names | {cls: names})

    @property
    def source(self):
        bodies = {cls: "; ".join(self._declare(cls, name) for name in self.names[cls]) for cls in CLASSES}
        return SOURCE.format(**bodies)

    def _declare(self, cls, name):
        if cls in ENUMS:
            return f"{name} = enum.auto()"
        return f"{name}: int" if name.startswith("r") else f"{name}: int = {self.number}"

    def meaning(self, value):
        """Return a described value of another version in this one; None if this one cannot hold all of it."""
        cls, parts = value
        names = {stem(name): name for name in self.names[cls]}
        if not all(stem(name) in names for name in parts):
            return None
        found = {names[stem(name)]: part for name, part in parts.items()}
        if cls in ENUMS:
            return cls, found
        if any(name.startswith("r") and name not in found for name in names.values()):
            return None
        return cls, dict.fromkeys(names.values(), self.number) | found

    def must_load(self, value):
        """Return whether this version has all names of a value, and needs no others."""
        cls, parts = value
        return self.meaning(value) is not None and set(parts) <= set(self.names[cls])


class PackageHistory:
    """One history; `run` raises `AssertionError` at a silent difference, or a needless refusal."""

    def __init__(self, seed, cluster, root):
        self.rng = random.Random(seed)
        self.cluster = cluster
        self.name = f"desk_{seed}"
        self.file = root / self.rng.choice(FOLDERS) / f"{self.name}.py"
        self.kind = self.rng.choice(["Desk", "Server"])
        self.numbers = itertools.count(3)
        self.versions = [Version(0, {cls: ["m0", "m1", "m2"] for cls in CLASSES})]
        self.modules = {}
        self.expected = {}
        self.counts = Counter()
        self.log = [f"seed {seed}", self.kind, self.file.parent.name]

    def client(self, version):
        """Return a context in which this process has that version of the package."""
        if version.number not in self.modules:
            with imported_as(self.name, types.ModuleType(self.name)) as module:
                module.__file__ = str(self.file)
                exec(version.source, vars(module))
            self.modules[version.number] = module
        return imported_as(self.name, self.modules[version.number])

    def run(self):
        (first,) = self.versions
        self.file.write_text(first.source)
        with self.client(first) as module:
            if self.kind == "Desk":
                self.actor = self.cluster.actor(module.Desk, name=self.name, durable=True)
            else:
                durable = sl.Checkpoint(durability="reply")
                self.cluster.create_sandbox(self.name, module.Server, checkpoint=durable)
        self.sandbox = self.cluster.sandbox(self.name)
        try:
            for cls in CLASSES:
                self.send(first, cls)
            for _ in range(2):
                self.upgrade()
                self.old_client()
            if self.rng.random() < 0.2:
                self.cluster.chaos.kill_sandbox(self.name)
                assert self.call("contents") == self.expected, self.log
        finally:
            self.cluster.destroy_sandbox(self.name)
            self.file.unlink()
        return self.counts

    def call(self, method, *args):
        if self.kind == "Desk":
            return getattr(self.actor, method)(*args).result()
        return self.sandbox.call("Server", (method, *args))

    def upgrade(self):
        """Install another version and restart; if that is refused, go back and find everything."""
        old = self.versions[-1]
        new = old
        for _ in range(self.rng.randint(1, 3)):
            new = new.edited(self.rng, self.numbers)
        self.log.append(new)
        self.counts["upgrades"] += 1
        self.file.write_text(new.source)
        try:
            self.sandbox.restart()
        except SuperlearnerError as error:
            self.check_refusal(error, self.expected.values(), new)
            self.counts["refused upgrades"] += 1
            self.file.write_text(old.source)
            self.sandbox.restart()
            assert self.call("contents") == self.expected, self.log
            return

        got = self.call("contents")
        assert got.keys() == self.expected.keys(), self.log
        for key, value in self.expected.items():
            self.compare(value, got[key], new)
        self.expected = got
        self.versions.append(new)

    def old_client(self):
        """Send and receive values as a client that may have missed upgrades."""
        version = self.rng.choice(self.versions[:-1] or self.versions)
        self.log.append(f"client of version {version.number}")
        for cls in self.rng.sample(CLASSES, 3):
            self.send(version, cls)
        for key in self.rng.sample(list(self.expected), 3):
            self.receive(version, key)

    def send(self, version, cls):
        key = self.rng.choice(["plain", "durable"]), next(self.numbers)
        self.counts["messages"] += 1
        with self.client(version) as module:
            value = self.draw(getattr(module, cls))
            try:
                self.expected[key] = self.call("put", *key, value)
            except (ClassMismatch, NotSerializable) as error:
                self.check_refusal(error, [module.describe(value)], self.versions[-1])
                self.counts["refused messages"] += 1
                return
        self.compare(module.describe(value), self.expected[key], self.versions[-1])

    def receive(self, version, key):
        self.counts["messages"] += 1
        with self.client(version) as module:
            try:
                got = module.describe(self.call("get", *key))
            except (ClassMismatch, NotSerializable) as error:
                self.check_refusal(error, [self.expected[key]], version)
                self.counts["refused messages"] += 1
                return
        self.compare(self.expected[key], got, version)

    def draw(self, cls):
        if cls.__name__ == "Status":
            return self.rng.choice(list(cls))
        if cls.__name__ == "Rights":
            return self.rng.choice(list(cls)) | self.rng.choice(list(cls))
        return cls(*(self.rng.randrange(1000, 10**6) for _ in cls.__match_args__))

    def check_refusal(self, error, values, receiver):
        unfit = [value[0] for value in values if not receiver.must_load(value)]
        assert any(cls in str(error) for cls in unfit), f"needless refusal: {error}\n{self.log}"

    def compare(self, sent, got, receiver):
        assert got == receiver.meaning(sent), f"{sent} became {got}\n{self.log}"
