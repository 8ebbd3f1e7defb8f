"""The table of options in ``docs/actors-reference.md``, made of their declaration.

``python -m tests.support.project.actor_options_page`` regenerates it after an option was added or changed.
"""

from itertools import groupby

from superlearner.cluster.client.actors.options import DEFAULTS, OPTIONS, Refused
from tests.support.project.settings_page import BEGIN, END, ROOT

PAGE = ROOT / "docs" / "actors-reference.md"


def listed(names: list[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def shown(default: object) -> str:
    return f"{default:g}" if isinstance(default, float) else repr(default).replace("'", '"')


def table() -> str:
    """Return the table, in which options with the same rules share a row, and the lists that follow it."""
    lines = ["| Option of `cluster.actor` | Default | Description |", "|---|---|---|"]
    for option, group in groupby(OPTIONS, OPTIONS.__getitem__):
        names = list(group)
        default = f" `{shown(DEFAULTS[names[0]])}`" if len(names) == 1 else ""
        lines.append(f"| {listed(names)} |{default} | {option.meaning} |")
    whole = [name for name, option in OPTIONS.items() if option.in_collection == "whole"]
    refused = [name for name, option in OPTIONS.items() if isinstance(option.in_collection, Refused)]
    free = [name for name, option in OPTIONS.items() if not option.is_reserved]
    lines += [
        "",
        f"- These apply to a [collection](#using-a-collection) as a whole: {listed(whole)}.",
        f"- A collection accepts only the defaults of these: {listed(refused)}. The rest apply to each shard.",
        f"- A constructor's parameter takes precedence over these: {listed(free)}.",
    ]
    return "\n".join(lines) + "\n"


def page(text: str) -> str:
    """Return the text of the page with a table that is up to date."""
    before, _, rest = text.partition(BEGIN)
    return f"{before}{BEGIN}{table()}{END}{rest.partition(END)[2]}"


if __name__ == "__main__":
    PAGE.write_text(page(PAGE.read_text(encoding="utf-8")), encoding="utf-8")
