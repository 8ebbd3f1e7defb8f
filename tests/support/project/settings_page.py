"""The tables of ``docs/settings.md``, made of the defaults and the schema of the settings.

``python -m tests.support.project.settings_page`` regenerates them after a setting was added or changed.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).parents[3]
PAGE = ROOT / "docs" / "settings.md"
BEGIN, END = "<!-- begin of the generated table -->\n", "<!-- end of the generated table -->\n"


def rows(schema: dict[str, Any], defaults: Any, prefix: str = "") -> Iterator[tuple[str, str, str]]:
    """Yield each setting with its default and its meaning."""
    for name, about in schema["properties"].items():
        if "properties" in about:
            yield from rows(about, defaults[name], f"{prefix}{name}.")
            continue
        default, meaning = defaults[name], about["description"].strip()
        shown = default if isinstance(default, str) else json.dumps(default)  # as in YAML
        yield f"{prefix}{name}", shown, meaning


def table() -> str:
    """Return a table of all settings."""
    package = ROOT / "superlearner"
    schema = yaml.safe_load((package / "setting" / "superlearner-schema.yaml").read_text(encoding="utf-8"))
    defaults = yaml.safe_load((package / "setting" / "superlearner.yaml").read_text(encoding="utf-8"))
    lines = ["| Setting | Default | Meaning |", "|---|---|---|"]
    for setting, default, meaning in rows(schema["properties"]["superlearner"], defaults["superlearner"]):
        lines.append(f"| `{setting}` | `{default}` | {meaning} |")
    return "\n".join(lines) + "\n"


def page(text: str) -> str:
    """Return the text of the page with a table that is up to date."""
    before, _, rest = text.partition(BEGIN)
    return f"{before}{BEGIN}{table()}{END}{rest.partition(END)[2]}"


if __name__ == "__main__":
    PAGE.write_text(page(PAGE.read_text(encoding="utf-8")), encoding="utf-8")
