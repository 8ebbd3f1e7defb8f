"""Lists what a solution has done: one call along each path through its functions, with the values."""

import re
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from html import escape
from io import StringIO
from textwrap import indent
from tokenize import COMMENT, NEWLINE, TokenError, TokenInfo, generate_tokens
from typing import NamedTuple

from superlearner.core.checking.protocol_trace import TracedCall, TracedSource
from superlearner.teaching.grading.traced_run import TracedRun
from superlearner.teaching.ui.feedback import Shown
from superlearner.views.text.numbers import count

#: The most calls that are listed, and the most characters of a value.
_MAX_CALLS = 10
_MAX_TEXT = 240
_NOTE = "      → "
#: A check may try several cases in one run, and nothing records which call made the wrong value.
_TITLE = "A sample of your code's calls in the failed check (simulated)"
_LEGEND = (
    "Of several similar calls, only one is listed, and it may not be the one that went wrong. "
    "A loop shows its last values."
)
_ABOUT_MEMBERS = "Changes to self and to a member's state are not listed: the debugger shows those."
#: Always both: VS Code gives Jupyter's variables their light values, even where its own background is dark.
_THEME = "color:var(--jp-content-font-color1, inherit);background:var(--jp-layout-color0, transparent)"
_STYLE = "white-space:pre-wrap;word-break:normal;overflow-wrap:anywhere;line-height:1.4"
_HANGING_INDENT = "display:block;padding-left:8ch;text-indent:-8ch"


def with_listing(shown: Shown, run: TracedRun, written: Collection[str]) -> Shown:
    """Append what the functions `written` have done; nothing if none of them ran."""
    lines = list(_listing(run, {key: run.sources[key] for key in written if run.sources[key].lines}))
    if not lines:
        return shown
    legend = f"{_LEGEND} {_ABOUT_MEMBERS}" if any(call.member for call in run.calls) else _LEGEND
    text = "\n".join([shown.text, _TITLE, indent("\n".join([legend, *lines]), "  ")])
    code = "".join(map(_html_line, lines))
    html = (
        f"<div class='sl-listing' style='{_THEME}'><b>{_TITLE}</b><div class='sl-heading'>{legend}</div>"
        f"<pre style='{_STYLE}'>{code}</pre></div>"
    )
    return Shown(text, shown.html + html)


def _html_line(line: str) -> str:
    style = _HANGING_INDENT
    if line.startswith(_NOTE):
        style += ";color:var(--jp-content-link-color, #1d5fb0)"
    elif not line.startswith(" "):
        style += ";font-weight:bold;padding-top:.5em"
    return f"<span style='{style}'>{escape(line)}</span>"


def _listing(run: TracedRun, sources: Mapping[str, TracedSource]) -> Iterator[str]:
    calls = [call for call in _one_for_each_path(run) if call.source in sources and call.lines]
    if len(calls) > _MAX_CALLS:
        yield f"… {count(len(calls) - _MAX_CALLS, 'earlier path')} omitted"
    for call in calls[-_MAX_CALLS:]:
        yield from _call_lines(call, sources[call.source], lambda text: _shortened(run.rename(text)))
    if calls and run.is_complete and (unused := list(_unused_lines(calls, sources))):
        yield "Not reached in this case:"
        yield from unused


def _one_for_each_path(run: TracedRun) -> list[TracedCall]:
    """Return the last call along each path before the failure, or else the first after it, in order."""

    def path(call: TracedCall) -> object:
        return call.source, frozenset(call.lines), frozenset(call.raised), call.resumed

    chosen: dict[object, TracedCall] = {}
    for call in run.calls:
        chosen.pop(path(call), None)
        chosen[path(call)] = call
    for call in run.later_calls:
        chosen.setdefault(path(call), call)
    return list(chosen.values())


def _call_lines(call: TracedCall, source: TracedSource, write: Callable[[str], str]) -> Iterator[str]:
    statements = {number: one for one in _statements(source) for number in one.numbers}
    ran = list(dict.fromkeys(statements[number] for number in call.lines if number in statements))

    member = f"{call.member}: " if call.member else ""
    # The first parameter of a handler is its message, which matters even if the code ignores it.
    kept = () if call.resumed else list(call.arguments)[:1]
    words = set(re.findall(r"\w+", " ".join(one.code for one in ran)))
    values = ", ".join(
        f"{name}={write(text)}"
        for name, text in call.arguments.items()
        if name in kept or name.removeprefix("self.") in words
    )
    yield f"{member}{call.name}{' continues' if call.resumed else ''}{', with ' if values else ''}{values}"

    for statement in ran:
        yield from (_numbered(source, number) for number in (*statement.heading, *statement.numbers))
        for number in statement.numbers:
            if number in call.raised:
                yield f"{_NOTE}raised {write(call.raised[number])}"
            for name, text in call.lines.get(number, {}).items():
                # A result belongs here only if this statement makes that call, and only once.
                if not name.endswith("()") or statement.code.count(name[:-1]) == 1:
                    yield f"{_NOTE}{name} = {write(text)}"
    if call.waiting:
        yield f"{_NOTE}then it waited"
    elif call.result:
        yield f"{_NOTE}returned {write(call.result)}"


def _shortened(text: str) -> str:
    """Return a value on one line, even an array or a table."""
    text = re.sub(r"\s*\n\s*", " ⏎ ", text)
    half = _MAX_TEXT // 2
    return text if len(text) <= _MAX_TEXT else f"{text[:half]}…{text[-half:]}"


def _unused_lines(calls: list[TracedCall], sources: Mapping[str, TracedSource]) -> Iterator[str]:
    for key, source in sources.items():
        ran = {number for call in calls if call.source == key for number in call.lines}
        if not ran:
            yield f"{_numbered(source, source.first_line)} …"
            continue
        for statement in _statements(source):
            if ran.isdisjoint(statement.numbers) and set(source.executable).intersection(statement.numbers):
                yield from (_numbered(source, number) for number in statement.numbers)


class _Statement(NamedTuple):
    """A logical line, which may span several physical ones."""

    numbers: range
    code: str
    #: The line of an ``else:`` or a ``finally:`` before it, which never runs itself.
    heading: range


def _statements(source: TracedSource) -> Iterator[_Statement]:
    heading = range(0)
    words: list[TokenInfo] = []
    offset = source.first_line - 1
    with suppress(SyntaxError, TokenError):  # the file has changed since it ran
        for token in generate_tokens(StringIO("\n".join(source.lines)).readline):
            if token.type == NEWLINE and words:
                numbers = range(offset + words[0].start[0], offset + token.start[0] + 1)
                if [word.string for word in words] in (["else", ":"], ["finally", ":"]):
                    heading = numbers
                else:
                    code = "\n".join(source.lines[words[0].start[0] - 1 : token.start[0]])
                    yield _Statement(numbers, code, heading)
                    heading = range(0)
                words = []
            elif token.string.strip() and token.type != COMMENT:
                words.append(token)


def _numbered(source: TracedSource, number: int) -> str:
    return f"{number:4}  {source.lines[number - source.first_line].removeprefix('    ')}"
