"""Hints for the errors that no known mistake of a lesson explains. Each must hold for every error that it matches."""

import re

#: By a regular expression for the error's message. The first match applies.
RAISED_HINTS = {
    "coroutine": "An `async` function returns a coroutine, not its result. Which call here is missing an `await`?",
    r"never end\?": "Look for a `while` whose condition stays true, or a wait for something that never arrives. "
    "Also, a process does one thing at a time: while it waits or sleeps, it cannot reply.",
    "in your work has the name": "The check finds a process by its `name=`. Is that spelled as in the exercise, and "
    "is the child part of what your code returns or starts?",
    "NoSandbox": "No sandbox was started under this name. Compare it with those that your code really starts.",
    "returned nothing": "A function's result only reaches its caller through `return`.",
    r"\.init returned None": "`init` must return the initial state, which the handlers then get as an argument.",
    r"\.code_change returned": "Every path through `code_change` must return the state, converted or not.",
    r"\.handle_\w+ returned None": "A function returns None if it reaches its end without a `return`. Follow this "
    "message through the handler: does a branch match it, and does that branch return a value?",
    r"\.handle_call returned": "`handle_call` returns Reply(answer, new_state), or Stop(reason, reply=answer) to exit.",
    r"\.handle_\w+ returned": "Only `handle_call` has a caller to reply to. The other handlers return the new state.",
    "died before replying: normal": "The process exited without a reply. `Stop` sends one only if it has `reply=`.",
    "already_started": "Two children register the same name, but a name can refer to only one process.",
    "cannot pickle": "Code, messages and saved states are copied between OS processes, and this value cannot be. "
    "Where does your code refer to it?",
    "NameError": "This name is not defined here. Is it misspelt, not imported, or a string without its quotes? A "
    "function also cannot see the variables of another function.",
    "UnboundLocalError": "This variable is read before this call has assigned it. Does every path to this line "
    "assign it? A local variable keeps no value from an earlier call, or from another function.",
    "CallTimeout": "No reply came within this call's timeout, and nothing caught the error. Should your code wait "
    "longer, or handle it?",
    r"\(\) takes no arguments(?! \()": "A plain class receives its arguments in `__init__`, with two underscores on "
    "each side.",
    "unexpected keyword argument": "This function has no parameter of that name. `help()` on the function lists them.",
    r"required .*argument|takes .*argument|expected .*arguments?, got|multiple values for": "The arguments of a call "
    "do not match the function's parameters. Compare the two. A list is one argument, and a method also gets `self`.",
    r"(TypeError|AttributeError).*'(method|function|_Function|builtin_function_or_method)'": "Your code uses a "
    "function where its result is needed. Is a call missing its parentheses, or does it have square brackets in their "
    "place?",
    r"type '\w+' is not subscriptable": "To call a class, use parentheses, not square brackets.",
    "object is not callable": "Parentheses call a function, and this value is not one. An attribute needs none, and "
    "an entry of a list or a dictionary needs square brackets.",
    r"(TypeError|AttributeError).*(ActorFuture|LazyFuture|future of an actor's call)": "An actor's method returns a "
    "future. In an `async` function, `await` it to get its value; anywhere else, call its `.result()`.",
    "'await' expression|can't be awaited": "Only what an `async` function returns, a task or a future can be awaited.",
    "changed size during iteration": "A loop cannot add or remove entries of what it iterates over. Loop over a "
    "copy, such as `list(...)`, or build a new container.",
    r"for \+=?: '(dict' and 'dict|set' and 'set)'": "Dictionaries and sets are merged with `|`, not with `+`.",
    "not writable": "Without a mode, `open` opens a file for reading only.",
}
#: Errors about a value, which may have gone wrong long before the line that raised.
_VALUE_HINTS = {
    "NoneType": "A value here is None. Where does it come from? A function without a `return` gives None too.",
    "values to unpack|cannot unpack": "The number of names does not match the number of values. If this is a loop "
    "over a dictionary, it yields only the keys, unless you use `.items()`.",
    "'dict' object has no attribute": "This value is a dictionary, which has no such method or attribute. Its entries "
    'are read with brackets, as in `state["key"]`. If you wanted an empty set, that is `set()`.',
    "AttributeError": "This value has no such attribute. Is the name spelled correctly, was it ever assigned on this "
    "object, and does the value have the type that you expect?",
    "IndexError": "There is no item at this position. Positions count from 0, and an empty list has none.",
    "KeyError": "The dictionary or set does not have this key. Which keys does it have? Is this one written "
    "differently, or was it removed, or never added?",
    "indices must be integers": "Your code looks up a key in a value that is not a dictionary. Where does that value "
    "come from?",
    "TypeError": "This operation does not work on the types that the error names. Which value has each type, and "
    "is that the value that you meant to use?",
}
_STATE = (
    "If it comes from the state, look at what `init` returns, and at what each handler keeps as the state."
)
#: For a crash that none of these matches. The exercise's general hints would lead away from it.
READ_THE_ERROR = (
    "This error comes before anything else in the exercise. Read its message, and fix what it names."
)


def hint_for(error: str, *, in_handler: bool = False) -> str:
    """Return the hint for an error's message; empty if there is none.

    >>> hint_for("io.UnsupportedOperation: not writable"), hint_for("ConnectionError")
    ('Without a mode, `open` opens a file for reading only.', '')
    """
    for pattern, hint in (RAISED_HINTS | _VALUE_HINTS).items():
        if re.search(pattern, error):
            return f"{hint} {_STATE}" if in_handler and pattern in _VALUE_HINTS else hint
    return ""
