"""Finds a programming error that a solution's own catch-all has hidden, so that the check saw only its symptom."""

import ast
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from superlearner.teaching.grading.error_hints import hint_for
from superlearner.teaching.grading.solution_source import Definition, definitions
from superlearner.teaching.grading.traced_run import TracedRun
from superlearner.teaching.grading.verdicts import is_code_error


def hidden_error_hint(run: TracedRun, given: Any) -> str:
    """Return a hint about the first such error in a traced run; empty if there is none."""
    guarded = {place for one in definitions(given) for place in _guarded_lines(one)}
    for call in run.calls:
        for number, error in call.raised.items():
            if is_code_error(error) and (call.name, number) in guarded:
                return (
                    f"Line {number}, in {call.name}, raised {run.rename(error).removesuffix('.')}. Your code "
                    f"catches every exception there. Did you expect this one? {hint_for(error)}"
                ).rstrip()
    return ""


def _guarded_lines(definition: Definition) -> Iterator[tuple[str, int]]:
    """Yield the function and number of each line in a block that catches every exception."""
    for node in definition.parents:
        if isinstance(node, ast.Try | ast.With) and _catches_all(node, definition):
            function = getattr(definition.scope_of(node), "name", "")
            for number in range(node.lineno, (node.body[-1].end_lineno or 0) + 1):
                yield function, number


def _catches_all(block: ast.Try | ast.With, definition: Definition) -> bool:
    if isinstance(block, ast.Try):
        caught = [handler.type for handler in block.handlers]
    else:
        calls = [item.context_expr for item in block.items if isinstance(item.context_expr, ast.Call)]
        caught = [one for call in calls if definition.resolve(call.func) is suppress for one in call.args]
    return any(one is None or definition.resolve(one) in (Exception, BaseException) for one in caught)
