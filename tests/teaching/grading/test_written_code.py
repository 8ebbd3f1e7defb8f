"""Which functions the debugger lists first in a failed check."""

from pathlib import Path

from superlearner.core.checking.protocol_trace import TracedSource
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.ui.written_code import written_for


def test_given_functions_and_other_stages_are_not_written_for_an_exercise():
    lesson = find_lesson("21", Path(__file__).parents[3] / "lessons")
    functions = {
        "Replicator.last_index": ("def last_index(self, node):", "    return len(node.log)  # as given"),
        "Replicator.entries_after": (
            "def entries_after(self, node, index):",
            "    return node.log[index + 1 :]",
        ),
        "Committer.on_accepted": ("def on_accepted(self, node, peer, index):", "    node.commit = index"),
        "helper": ("def helper():", "    return 1"),
    }
    sources = {name: TracedSource(name, "", 1, lines) for name, lines in functions.items()}
    assert written_for(lesson, lesson.questions()["append"], sources) == [
        "Replicator.entries_after",
        "helper",
    ]
