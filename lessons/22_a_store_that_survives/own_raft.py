"""Lets a learner's Raft of lesson 21 carry the store, however it treats its log.

Lesson 21 accepts code that indexes ``node.log`` and assigns ``node.commit``. The store discards the start of that
list, and must apply each committed entry. So each side gets the node as it expects it: while Raft's code runs, the
log has a placeholder for each discarded entry, and whenever that code is left, the store applies what it has committed.
"""

import inspect
from annotationlib import Format
from functools import partial
from types import FunctionType

#: Failures show the learner's lines, not these.
__tracebackhide__ = True
#: What the store needs of lesson 21's starter, with the arguments after ``self``.
REQUIRED = {
    "propose": "node, command",
    "send": "node, kind, peers, detail",
    "save": "node",
    "load": "node",
    "enter_term": "node, term",
    "become_leader": "node",
    "replicate": "node, peer",
    "on_heartbeat": "node, leader",
    "on_accepted": "node, peer, index",
}
#: Each side has its own of these methods. The store's are those of the given Raft.
LOG_METHODS = ("last_index", "term_at", "entries_after", "put", "has", "log_end", "commit_up_to", "apply")
#: These run before there is a snapshot, or report only the entries after it.
UNPADDED = ("init", "load", "handle_call")
DISCARDED = "discarded"


def fitted(own, given):
    """Return a subclass of a learner's Raft that a store can extend as it does the given one."""
    require_interface(own)
    methods = {name for name, value in vars(given).items() if isinstance(value, FunctionType)}
    shared = frozenset(name for name in methods | REQUIRED.keys() if name not in (*LOG_METHODS, *UNPADDED))
    log_methods = {name: vars(given)[name] for name in LOG_METHODS}
    given_log = type("GivenLog", (), {**log_methods, "__codeviewhide__": True})
    entrances = {name: entrance(getattr(own, name), name) for name in shared if hasattr(own, name)}
    entered = type("Entered", (own,), entrances)

    class Raft(given_log, entered):
        def __getattribute__(self, name):
            """Give Raft's code its own helpers, even if the store uses their names, and let it call the store."""
            find = super().__getattribute__
            if name.startswith("__") or name in find("__dict__") or "_applied" not in find("__dict__"):
                return find(name)
            if name in shared or not hasattr(own, name):
                return partial(call_store, self, find(name))
            return getattr(super(entered, self), name)

        def init(self, me, peers, disk):
            node = super().init(me, peers, disk)
            node.commit = 0  # even if it was saved: the store must apply the entries again
            return node

        def become_leader(self, node):
            super().become_leader(node)
            if self.term_at(node, self.last_index(node)) != node.term:
                self.propose(node, None)  # reads wait for this entry, even if all others are committed

        def replicate(self, node, peer, *details, **options):
            self.entries_after(node, node.next_index[peer] - 1)  # raises instead of sending placeholders
            return super().replicate(node, peer, *details, **options)

    return Raft


def require_interface(own):
    """Raise `TypeError` if a class lacks a method through which the store uses Raft."""
    for name, arguments in REQUIRED.items():
        try:
            signature = inspect.signature(getattr(own, name), annotation_format=Format.FORWARDREF)
            signature.bind("self", *arguments.split())
        except AttributeError, TypeError:
            raise TypeError(f"The store needs the starter's method {name}({arguments}).") from None


def entrance(method, name):
    """Return a method through which the store, or a message, reaches one of Raft's."""
    position = -1 if name.startswith("handle_") else 0

    def call_raft(server, *arguments, **options):
        node = arguments[position]
        enter_raft(server, node)
        result = method(server, *arguments, **options)
        leave_raft(server, node)
        return result

    return call_raft


def call_store(server, method, node, *arguments, **options):
    """Call a method that the store may have defined, from Raft's code."""
    log = node.log
    leave_raft(server, node)
    result = method(node, *arguments, **options)
    log[:] = node.log  # the caller may hold this list in a variable
    node.log = log
    enter_raft(server, node)
    return result


def enter_raft(server, node):
    """Pad the log, and note the commit index in ``_applied``, which exists only while Raft's code runs."""
    if count := covered(node):
        node.log[:0] = [(0, DISCARDED)] * (count - 1) + [(node.snapshot.term, DISCARDED)]
    vars(server)["_applied"] = node.commit


def leave_raft(server, node):
    """Undo `enter_raft`, and apply the entries that have been committed since."""
    del node.log[: covered(node)]
    committed = node.commit
    node.commit = vars(server).pop("_applied")
    if committed > node.commit:
        server.commit_up_to(node, committed)


def covered(node):
    """Return how many entries the store has discarded."""
    return node.snapshot.index if hasattr(node, "snapshot") else 0
