"""Decides whose code a source file holds: the user's, or that of Python, of an installed package or of superlearner.

Only whole folder names are compared, so a project in ``my-packages`` or beside the package is still the user's.
Lessons count as the user's code, also where a wheel has installed them inside the package.
"""

import functools
import itertools
import os
import re
import traceback
from pathlib import PurePath
from types import CodeType

_PACKAGE = f"{PurePath(__file__).parents[1]}{os.sep}"
_LESSONS = f"{_PACKAGE}teaching{os.sep}lessons{os.sep}"
#: In a browser, the standard library is a zip archive, and its bytecode may name another folder than its modules.
_STANDARD_LIBRARY = tuple(
    f"{PurePath(file).parent}{os.sep}"
    for file in (traceback.__file__, traceback.format_exc.__code__.co_filename)
)
_INSTALLATION_FOLDERS = frozenset({"site-packages", "dist-packages"})
#: A lesson compiles a worked solution under a file name that begins with this.
SOLUTION_PREFIX = "<the worked "
#: The heading of a worked solution's frame in a traceback, and the more deeply indented lines below it.
_SOLUTION_FRAME = re.compile(rf'^(([ |]*)File "{SOLUTION_PREFIX}.*)(?:\n\2  .*)+', re.MULTILINE)


@functools.lru_cache(maxsize=1024)
def is_user_file(file: str) -> bool:
    """Return whether a file is the user's: a script, a notebook cell, or a module that is not installed.

    >>> is_user_file("/home/ann/my-packages/shop.py")
    True
    >>> is_user_file("/opt/env/lib/python3.15/site-packages/pandas/core/frame.py")
    False
    """
    return file.startswith(_LESSONS) or (not is_runtime_file(file) and _installed_package(file) is None)


def is_user_code(code: CodeType) -> bool:
    """Return whether the user wrote this code: it is in a user's file, and no library generated it from a string.

    >>> is_user_code(compile("total = 1", "shop.py", "exec"))
    True
    >>> is_user_code(compile("total = 1", "<string>", "exec"))  # as `dataclasses` compiles ``__init__``
    False
    """
    return code.co_filename != "<string>" and is_user_file(code.co_filename)


def is_solution_file(file: str) -> bool:
    """Return whether a file holds a worked solution, which runs as the user's code but whose source is never shown.

    >>> is_solution_file("<the worked Raft>")
    True
    """
    return file.startswith(SOLUTION_PREFIX)


def without_solution_source(text: str) -> str:
    r"""Return a traceback without the lines that it quotes from worked solutions.

    >>> print(without_solution_source('  File "<the worked Raft>", line 9, in put\n    log[0] = 1\nIndexError'))
      File "<the worked Raft>", line 9, in put
    IndexError
    """
    return _SOLUTION_FRAME.sub(r"\1", text)


def is_runtime_file(file: str) -> bool:
    """Return whether a file belongs to what runs the user's code: Python, IPython or superlearner.

    Tracebacks leave these out. They keep other installed packages, one of which may be the user's application.
    """
    if is_package_file(file):
        return True
    package = _installed_package(file)
    if package is not None:
        return package == "IPython"
    return file.startswith(("<frozen ", *_STANDARD_LIBRARY))


def is_package_file(file: str) -> bool:
    """Return whether a file belongs to superlearner."""
    return file.startswith(_PACKAGE) and not file.startswith(_LESSONS)


def _installed_package(file: str) -> str | None:
    """Return the top-level name under which a file is installed, or None if it is not installed."""
    package = None
    for folder, name in itertools.pairwise(PurePath(file).parts):
        if folder in _INSTALLATION_FOLDERS:
            package = name
    return package
