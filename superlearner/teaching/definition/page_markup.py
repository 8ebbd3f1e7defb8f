"""The markup of ``lesson.md`` that only matters to a web page or an assignment. Notebooks never contain it.

The page leaves out text within ``<notebook-only>``, and unfolds a ``<details data-print>`` on paper.
Comments that mark a solution are for ``--without-solutions``.

>>> text = "Each point is one run.<notebook-only> Press **Run all**.</notebook-only>"
>>> for_notebook(text), for_page(text)
('Each point is one run. Press **Run all**.', 'Each point is one run.')
>>> for_notebook("<details data-print> `<notebook-only>` is a tag.")
'<details> `<notebook-only>` is a tag.'
"""

import re

#: A code span or a fenced block, in which a tag is ordinary text.
_CODE = r"(?P<code>(?P<fence>`++|~{3,}+).*?(?P=fence))"
_TAG = "</?notebook-only>"
_MARKER = r"<!-- (?:BEGIN|END) SOLUTION -->\n*"
_MARKUP = re.compile(rf"{_CODE}|{_MARKER}|{_TAG}|(?<=<details) data-print\b", re.DOTALL)
_PASSAGE = re.compile(rf"{_CODE}|{_MARKER}|<notebook-only>(?:(?!{_TAG}).)*</notebook-only>", re.DOTALL)


def for_notebook(markdown: str) -> str:
    """Return a cell's whole text, without the markup."""
    return _MARKUP.sub(r"\g<code>", markdown)


def for_page(markdown: str) -> str:
    """Return a cell's text without the passages that are only for the notebook."""
    return _PASSAGE.sub(r"\g<code>", markdown)


def unpaired(markdown: str) -> int | None:
    """Return the offset of a cell's first ``notebook-only`` tag that has no partner; None if there is none."""
    rest = _PASSAGE.sub(lambda match: " " * len(match[0]), markdown)
    tag = re.search(_TAG, rest)
    return tag.start() if tag else None
