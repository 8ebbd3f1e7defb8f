"""A lesson's text beside the notebook that the learner gets, as one web page."""

import tempfile
from html import escape
from pathlib import Path

from superlearner.teaching.definition.lesson import Lesson

_STYLE = """
body { font: 15px/1.5 system-ui, sans-serif; margin: 0 auto; max-width: 1500px; padding: 1em }
.row { display: grid; grid-template-columns: 1fr 1fr; gap: 2em; border-top: 1px solid #8884; padding: .6em 0 }
.row > * { min-width: 0 }
pre { background: #8881; padding: .6em; overflow-x: auto; white-space: pre-wrap; font-size: 13px }
@media (prefers-color-scheme: dark) { body { background: #111; color: #ddd } a { color: #8bf } }
"""


def write_preview(lesson: Lesson) -> Path:
    """Write the page into a temporary folder and return its path; a later preview of the lesson replaces it."""
    folder = Path(tempfile.gettempdir()) / "superlearner-preview"
    folder.mkdir(mode=0o700, exist_ok=True)
    page = folder / f"{lesson.name}.html"
    page.write_text(preview(lesson), encoding="utf-8")
    return page


def preview(lesson: Lesson) -> str:
    """Return the page: each cell as its author wrote it, and as the learner sees it."""
    from nbconvert.filters import markdown2html

    rows = []
    for cell in lesson.cells():
        tags = f" [{', '.join(cell.tags)}]" if cell.tags else ""
        line = f"line {cell.line}{tags}" if cell.line else ""
        if "proof" in cell.tags:
            learner = "<p><i>(the learner does not get this cell)</i></p>"
        elif cell.kind == "code":
            learner = f"<pre>{escape(lesson.cut(cell, solution=False))}</pre>"
        else:
            learner = markdown2html(cell.source)
        rows.append(
            f"<div class=row><div><small>{escape(line)}</small><pre>{escape(cell.source)}</pre></div>"
            f"<div>{learner}</div></div>"
        )
    title = escape(lesson.title)
    return (
        f"<!doctype html><html lang=en><meta charset=utf-8><title>{title}</title><style>{_STYLE}</style>"
        f"<h1>{title}</h1><div class=row><b>lesson.md</b><b>What the learner gets</b></div>{''.join(rows)}</html>"
    )
