"""Finds the links and imports of a lesson that will not work on the site."""

import ast
import posixpath
import re
import sys
from collections.abc import Collection, Iterator
from contextlib import suppress
from urllib.parse import unquote, urlsplit

from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_text import prose

#: The target of a Markdown link or image, of a link definition, or of an HTML element.
_LINK = re.compile(r"""\]\(\s*(?:<([^>]+)>|([^\s)]+))|^\[[^\]^]+\]:\s*(\S+)|\b(?:src|href)=["']([^"']+)""")
_INLINE_CODE = re.compile(r"`[^`]*`")
#: IPython's own syntax, which `ast` cannot parse.
_MAGIC = re.compile(r"^([ \t]*)[%!].*", re.MULTILINE)


def broken_references(lesson: Lesson, files: Collection[str], installed: Collection[str]) -> Iterator[str]:
    """Yield a warning with file and line for each.

    `files` are the paths of the site's notebooks and lesson files; `installed` are the modules of its packages.
    """
    for line, path in _links(lesson):
        if path not in files:
            yield (
                f"{lesson.name}/lesson.md:{line}: the link to {path} will not work on the site. "
                "Put the file into the lesson's folder, or remove the link."
            )
    local = {name.partition("/")[0].removesuffix(".py") for name in files if name.endswith(".py")}
    available = {*sys.stdlib_module_names, *installed, *local}
    for line, module in _imports(lesson):
        if module not in available:
            yield (
                f"{lesson.name}/lesson.md:{line}: importing {module} will fail on the site. "
                "If it is pure Python, put it into the lesson's folder."
            )


def _links(lesson: Lesson) -> Iterator[tuple[int, str]]:
    """Yield the line and the path of each link to a local file."""
    for line, text in prose(lesson.text()):
        for found in _LINK.finditer(_INLINE_CODE.sub("", text)):
            with suppress(ValueError):  # a malformed URL is not a local file
                url = urlsplit(next(filter(None, found.groups())))
                if url.path and not url.scheme and not url.netloc:
                    yield line, posixpath.normpath(unquote(url.path))


def _imports(lesson: Lesson) -> Iterator[tuple[int, str]]:
    """Yield the line and the top-level module of each import. A nested import may be conditional, and is skipped."""
    for cell in lesson.cells():
        if cell.kind != "code":
            continue
        with suppress(SyntaxError):  # `lessons check` reports it
            for node in ast.parse(_MAGIC.sub(r"\1pass", cell.source)).body:
                line = cell.line + node.lineno - 1
                if isinstance(node, ast.Import):
                    yield from ((line, alias.name.partition(".")[0]) for alias in node.names)
                elif isinstance(node, ast.ImportFrom) and node.module:
                    yield line, node.module.partition(".")[0]
