"""The site's landing page."""

from __future__ import annotations

import json
from html import escape
from importlib.resources import files
from string import Template
from typing import get_args
from urllib.parse import quote

from superlearner.examples.hall import Counter, Hall
from superlearner.otp import child, supervisor
from superlearner.teaching.check import Outcome
from superlearner.teaching.course import REAL_ONLY
from superlearner.teaching.lesson import Lesson
from superlearner.teaching.progress import Entry, completion, is_done
from superlearner.testing import VirtualCluster
from superlearner.views.stage.layout import stage
from superlearner.views.stage.still import still

# In a workspace of its own, a lesson does not reopen earlier ones, each of which would start a Python.
_ITEM = """      <li data-lesson="{name}" data-steps="{steps}">
        <a href="lab/index.html?workspace={path}&amp;path={path}.ipynb">
        <span class="number">{number}</span> <span class="title">{title}</span></a></li>"""
_PUZZLES = """<p>Only two minutes? Try the first of
      <a href="lab/index.html?workspace=break_it&amp;path=break_it.ipynb">ten puzzles</a>:
      you play the network, and make a bank charge its customer twice. No code is needed.</p>"""


def welcome_page(lessons: list[Lesson], *, manual: bool = False) -> str:
    """Return the page, with a link to the manual if the site has one."""
    template = (files(__package__) / "welcome.html").read_text("utf-8")
    return Template(template).substitute(
        lessons="\n".join(map(_item, lessons)),
        picture=_picture(),
        puzzles=_PUZZLES if any(lesson.name == "break_it" for lesson in lessons) else "",
        manual='<p>The <a href="manual/index.html">manual</a> describes the library.</p>' if manual else "",
    )


def _item(lesson: Lesson) -> str:
    number = lesson.name.partition("_")[0]
    note = " (needs a real cluster)" if lesson.name in REAL_ONLY else ""
    return _ITEM.format(
        name=escape(lesson.name),
        path=quote(lesson.name),
        number=int(number) if number.isdecimal() else "",
        title=escape(lesson.title) + note,
        steps=escape(json.dumps({} if lesson.name in REAL_ONLY else _steps(lesson))),
    )


def _steps(lesson: Lesson) -> dict[str, list[str]]:
    """Return, for each required question, the outcomes that count as done."""
    return {
        id: [outcome for outcome in get_args(Outcome) if is_done(question, Entry(outcome))]
        for id, question in lesson.questions().items()
        if completion({id: question}, {}) != (0, 0)
    }


def _picture() -> str:
    """Return an SVG image of two ticket shops on a simulated cluster, after a process and a node were killed."""
    parts = {"seats sold": Hall, "visitors": Counter}
    app = supervisor([child(server, id=name, name=name) for name, server in parts.items()])
    with VirtualCluster() as cluster:
        for id, node, customers in (("opera", "alpha", 12), ("cinema", "beta", 5)):
            shop = cluster.create_sandbox(id, app, node=node)
            for _ in range(customers):
                shop.call("visitors", "increment")
                shop.call("seats sold", "buy")
        shop.kill("visitors")
        cluster.sleep(3)  # until the nodes have reported the states
        cluster.chaos.kill_node("gamma")
        cluster.sleep(0.1)
        stop_watching = cluster.live_snapshot.watch(lambda: None)  # loads the snapshot
        stop_watching()
        return still(stage(cluster.live_snapshot.snapshot), real=False)
