"""Rearranges the outline of the course into the weeks of a syllabus."""

from superlearner.teaching.definition.course import number_of
from superlearner.teaching.definition.syllabus import (
    NOT_ADDED,
    OTHER_LESSONS,
    QUIZZES,
    Listed,
    Syllabus,
    section_number,
)
from superlearner.teaching.site.outline import plain_entry
from superlearner.teaching.site.payloads import Notebook, Outline, Part, Role


def by_week(outline: Outline, syllabus: Syllabus | None) -> Outline:
    """Return an outline with a part for each week, and one for the rest. Only the listed lessons count."""
    if syllabus is None or not outline["parts"]:
        return outline
    entries = {
        entry["name"]: entry | {"title": QUIZZES.get(entry["name"], entry["title"])}
        for part in outline["parts"]
        for entry in part["notebooks"]
    }
    syllabus = syllabus.among(entries)

    def listed(one: Listed) -> Notebook:
        if one.name not in entries:
            return plain_entry(one.name, one.title, "missing") | {
                "number": number_of(one.name),
                "note": NOT_ADDED,
            }
        entry = _with_role(entries[one.name], "extra", "lesson")
        return only_sections(entry, one.sections) if one.sections else entry

    parts: list[Part] = [
        {
            "title": week.title,
            "date": week.day,
            "note": week.note,
            "notebooks": list(map(listed, week.lessons)),
        }
        for week in syllabus.weeks
    ]
    order = syllabus.order()
    if others := [
        _with_role(entry, "lesson", "extra") for name, entry in entries.items() if name not in order
    ]:
        parts.append({"title": OTHER_LESSONS, "notebooks": others})
    return outline | {"parts": parts}


def only_sections(entry: Notebook, sections: range) -> Notebook:
    """Return the entry for some numbered sections of a notebook; the whole one if it no longer has them."""
    steps = [step for step in entry["steps"] if section_number(step["heading"]) in sections]
    if not steps:
        return entry
    numbers = f"{sections[0]} to {sections[-1]}" if len(sections) > 1 else sections[0]
    # The note is the duration of the whole notebook.
    return entry | {"title": f"{entry['title']} ({numbers})", "note": "", "steps": steps}


def _with_role(entry: Notebook, old: Role, new: Role) -> Notebook:
    return entry | {"role": new} if entry["role"] == old else entry
