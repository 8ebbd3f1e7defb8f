"""Finds the files in a lesson's folder that the lesson names or imports. Any other may be the teacher's own."""

import re
from collections.abc import Set as AbstractSet
from pathlib import Path, PurePosixPath

from superlearner.teaching.definition.lesson_files import RECORDINGS, files_in

#: The files that superlearner loads by their names, and that may lead to others.
_ENTRY_POINTS = ("lesson.md", "check.py", "drill.py")
#: The other files that it reads.
_READ = (RECORDINGS, "requirements.txt")
#: An import statement, also in a commented starter or on several lines.
_IMPORT = re.compile(r"^[\s#]*(?:from\s+[\w.]+\s+)?import\s+(?:\([^()]*\)|[\w., *]+)", re.MULTILINE)


def unused_files(folder: Path) -> list[str]:
    """Return the files of a lesson that neither its text nor its modules name or import, directly or indirectly."""
    files = files_in(folder)
    unused = {name: path for name, path in files.items() if name not in (*_ENTRY_POINTS, *_READ)}
    pending = [files[name] for name in _ENTRY_POINTS if name in files]
    imported: set[str] = set()
    while pending:
        source = pending.pop()
        text = source.read_text("utf-8-sig", errors="replace")
        imported.update(re.findall(r"\w+", " ".join(_IMPORT.findall(text))))
        for name, path in list(unused.items()):
            is_module = path.suffix == ".py"
            # A notebook gets only the modules that it imports, so "hand in solution.py" does not mean this file.
            can_name = source.suffix == ".py" or not is_module
            if _is_imported(name, imported) or (can_name and _is_named(name, text)):
                del unused[name]
                if is_module:
                    pending.append(path)
    return list(unused)


def _is_named(name: str, text: str) -> bool:
    """Return whether `text` has a file's name, or the name of a whole folder around it.

    >>> [_is_named("data/a.csv", text) for text in ("See a.csv.", "glob('data/*.csv')", "data/b.csv", "extra.csv")]
    [True, True, False, False]
    """
    path = PurePosixPath(name)
    patterns = [rf"{re.escape(path.name)}(?!\.?[\w-])"]
    patterns += (rf"{re.escape(folder)}/(?![\w-])" for folder in path.parts[:-1])
    return re.search(rf"(?<![\w.-])(?:{'|'.join(patterns)})", text) is not None


def _is_imported(name: str, imported: AbstractSet[str]) -> bool:
    """Return whether each part of a module's name is among the words of the import statements.

    >>> [_is_imported(name, {"bank", "rules"}) for name in ("bank/__init__.py", "bank/rules.py", "bank/solution.py")]
    [True, True, False]
    """
    path = PurePosixPath(name)
    return path.suffix == ".py" and imported >= set(path.with_suffix("").parts) - {"__init__"}
