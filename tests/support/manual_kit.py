"""Reads the pages of the manual, and runs their examples."""

import doctest
import re
import sys
import types
from pathlib import Path
from typing import Any

import pytest

ROOT = Path(__file__).parents[2]
README = ROOT / "README.md"
PAGES = (
    README,
    *sorted((ROOT / "docs").glob("*.md")),
    ROOT / "docs/api/index.md",
    *(ROOT / folder / "README.md" for folder in ("lessons", "tests", "tests/benchmarks")),
)
_OPTIONS = doctest.ELLIPSIS | doctest.NORMALIZE_WHITESPACE


def name_of(page: Path) -> str:
    return page.relative_to(ROOT).as_posix()


def blocks(page: Path, language: str, section: str | None = None) -> list[str]:
    """Return the code blocks in one language of a page, or of the section with that second-level heading."""
    text = page.read_text(encoding="utf-8")
    if section is not None:
        text = text.partition(f"\n## {section}\n")[2].partition("\n## ")[0]
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.DOTALL | re.MULTILINE)


def prose(page: Path) -> str:
    """Return a page without its code blocks."""
    block = r"^(`{3,})\w*\n.*?^\1$"
    return re.sub(block, "", page.read_text(encoding="utf-8"), flags=re.DOTALL | re.MULTILINE)


def needs_cluster(page: Path) -> bool:
    """Return whether the examples of a page use a running cluster."""
    return any(re.search(r"\bcluster[.,]", block) for block in blocks(page, "pycon"))


def run_examples(page: Path, **given: Any) -> tuple[int, int]:
    """Run the doctests of a page in one namespace; return how many have failed, and how many there are."""
    # As in a script: classes are sent to a sandbox by value.
    script = types.ModuleType("__main__")
    vars(script).update(given)
    text = "".join(blocks(page, "pycon"))
    examples = doctest.DocTestParser().get_doctest(text, {}, name_of(page), str(page), 0)
    examples.globs = vars(script)
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(sys.modules, "__main__", script)
        return doctest.DocTestRunner(optionflags=_OPTIONS).run(examples)
