"""Makes ``input()`` and ``breakpoint()`` say what to do instead: a sandbox has no terminal to prompt on."""

import builtins
import os
import sys
import traceback
from typing import NoReturn

from superlearner._util.user_code import is_package_file

INPUT_ADVICE = (
    "input() does not work in a sandbox, which has no keyboard. "
    "Call input() in your notebook or script, and pass the answer as an argument or in a message."
)
BREAKPOINT_ADVICE = (
    "A sandbox has no terminal for a debugger. Use print(), or cluster.sandbox(name).inspect() to see its state. "
    "To step through a method, create the actor on superlearner.testing.VirtualCluster(), outside explore()."
)
_builtin_input = input


def install() -> None:
    """Replace both functions in a sandbox's own OS process."""
    builtins.input = _input
    sys.breakpointhook = skip_breakpoint


def refuse_input(prompt: object) -> NoReturn:
    """End the line of a prompt, and raise what ``input()`` raises at the end of a file, with advice."""
    if prompt:
        # pdb catches the error and quits, so its advice must be printed.
        sys.stdout.write(f"{BREAKPOINT_ADVICE}\n" if prompt in ("(Pdb) ", "ipdb> ") else "\n")
    raise EOFError(INPUT_ADVICE)


def skip_breakpoint(*args: object, **kwargs: object) -> None:
    """Say where a breakpoint was skipped, unless ``PYTHONBREAKPOINT`` disables it or names a remote debugger."""
    if os.environ.get("PYTHONBREAKPOINT"):
        sys.__breakpointhook__(*args, **kwargs)  # noqa: T100
        return
    callers = [frame for frame in traceback.extract_stack() if not is_package_file(frame.filename)]
    where = f"in {callers[-1].name}, line {callers[-1].lineno},"
    sys.stderr.write(f"breakpoint() {where} was skipped. {BREAKPOINT_ADVICE}\n")


def _input(prompt: object = "", /) -> str:
    try:
        return _builtin_input(prompt)  # the application may have replaced `sys.stdin`
    except EOFError:
        if sys.stdin is not sys.__stdin__:
            raise
    refuse_input(prompt)
