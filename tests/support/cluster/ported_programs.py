"""Five programs in the style of Dask's and Ray's actor examples, as the source of their modules.

In each, ``server.py`` has the class `Server`, and ``step(call, n)`` in ``driver.py`` makes calls and returns what it
has seen. ``edit`` changes a helper class in ``model.py`` without changing the results.
"""

PARAMETER_SERVER = {
    "model": """
import dataclasses, enum
import numpy as np
class Rule(enum.Enum):
    SGD = "sgd"
    SIGN = "sign"
@dataclasses.dataclass
class Gradient:
    values: np.ndarray
    rule: Rule = Rule.SGD
class Diverged(ArithmeticError): pass
""",
    "server": """
import collections
import numpy as np
import model
class Server:
    def __init__(self):
        self.weights, self.applied = np.zeros(3), collections.Counter()
    def push(self, gradient):
        if not isinstance(gradient, model.Gradient) or abs(gradient.values).max() > 4:
            raise model.Diverged
        self.weights -= gradient.values if gradient.rule is model.Rule.SGD else np.sign(gradient.values)
        self.applied[gradient.rule] += 1
        return self.weights.tolist(), self.applied
""",
    "driver": """
import numpy as np
from model import Diverged, Gradient, Rule
def step(call, n):
    try:
        weights, applied = call("push", Gradient(np.arange(3.0) * (n % 4), list(Rule)[n % 3 == 0]))
    except Diverged:
        return "diverged"
    return weights, applied[Rule.SGD], applied[Rule.SIGN]
""",
    "edit": ('SIGN = "sign"', 'SIGN = "signum"'),
}
JOB_QUEUE = {
    "model": """
import dataclasses, enum, queue
class Priority(enum.IntEnum):
    HIGH = 0
    LOW = 1
@dataclasses.dataclass(order=True, frozen=True, slots=True)
class Job:
    priority: Priority
    number: int
class Idle(queue.Empty): pass
""",
    "server": """
import heapq
from model import Idle, Priority
class Server:
    def __init__(self):
        self.heap = []
    async def put(self, job):
        heapq.heappush(self.heap, job)
    async def get_urgent(self):
        if self.heap[0].priority is not Priority.HIGH:
            raise Idle
        return heapq.heappop(self.heap)
""",
    "driver": """
from model import Idle, Job, Priority
def step(call, n):
    call("put", job := Job(Priority(n % 3 > 0), n))
    try:
        return call("get_urgent") == job
    except Idle:
        return "idle"
""",
    "edit": ("LOW = 1", "LOW = 1\n    NEVER = 2"),
}
KEY_VALUE_STORE = {
    "model": """
import typing
class Key(typing.NamedTuple):
    table: str
    row: int
class Row:
    def __init__(self, n): self.n = n
    def merged(self, other): return Row(self.n + other.n) if type(other) is Row else None
""",
    "server": """
class Server:
    def __init__(self):
        self.rows = {}
    def merge(self, key, row):
        self.rows[key] = row.merged(self.rows[key]) if key in self.rows else row
        return dict(self.rows)
""",
    "driver": """
from model import Key, Row
def step(call, n):
    return [(type(k) is Key, isinstance(row, Row), row.n) for k, row in call("merge", Key("t", n % 3), Row(n)).items()]
""",
    "edit": ("self.n + other.n", "other.n + self.n"),
}
WORD_COUNT = {
    "model": """
import dataclasses, enum
class Shape(enum.Flag):
    LONG = enum.auto()
    TITLE = enum.auto()
@dataclasses.dataclass(frozen=True)
class Word:
    text: str
    shape: Shape
def parse(text):
    return Word(text.lower(), Shape(len(text) > 3) | Shape(2 * text.istitle()))
""",
    "server": """
import collections
from model import Shape
class Server:
    def __init__(self):
        self.counts, self.seen = collections.defaultdict(int), set()
    def reduce(self, words):
        for word in words:
            self.counts[word] += 1
            self.seen.add(word.shape)
        return self.counts, sum(Shape.LONG in shape for shape in self.seen)
""",
    "driver": """
from model import parse
def step(call, n):
    counts, long = call("reduce", [parse(text) for text in "The Quick fox jumps over The dog".split()[n % 4:]])
    return counts[parse("jumps")], len(counts), long
""",
    "edit": ("    LONG = enum.auto()", "    LONG = enum.auto()\n    def __str__(self): return self.name"),
}
BANDIT = {
    "policies": """
import abc
class Policy(abc.ABC):
    @abc.abstractmethod
    def pick(self, means): ...
def ranked(rank):
    class Ranked(Policy):
        def pick(self, means): return sorted(means, key=means.get)[rank]
    return Ranked
Worst, Best = ranked(0), ranked(-1)
""",
    "model": """
class Reward:
    def __init__(self, arm): self.arm = arm
    def amount(self): return len(self.arm) * 2
""",
    "server": """
import random
from model import Reward
from policies import Policy
class Server:
    def __init__(self):
        self.means, self.users, self.random, self.last = {"a": 0, "bb": 1}, {}, random.Random(1), Reward("a")
    def pull(self, policy):
        assert isinstance(policy, Policy) and isinstance(self.last, Reward)
        self.last = Reward(arm := policy.pick(self.means))
        self.means[arm] += self.last.amount() * self.random.random()
        self.users[type(policy)] = self.users.get(type(policy), 0) + 1
        return arm, self.users
""",
    "driver": """
from policies import Best, Worst
def step(call, n):
    arm, users = call("pull", Best() if n % 3 else Worst())
    return arm, users.get(Best), users.get(Worst)
""",
    "edit": ("len(self.arm) * 2", "2 * len(self.arm)"),
}
PROGRAMS = {
    "parameter_server": PARAMETER_SERVER,
    "job_queue": JOB_QUEUE,
    "key_value_store": KEY_VALUE_STORE,
    "word_count": WORD_COUNT,
    "bandit": BANDIT,
}
