"""The releases that are recorded beside this module, a folder each."""

import json
from pathlib import Path
from typing import Any

from packaging.version import Version

RELEASED = Path(__file__).parents[2] / "released"
RELEASES = sorted(
    (path.parent for path in RELEASED.glob("*/recorded.json")), key=lambda folder: Version(folder.name)
)
#: Programs for this release must keep working. Of the earlier ones, only the data must open.
LATEST = RELEASES[-1]


def read(path: Path) -> Any:
    return json.loads(path.read_text(encoding="utf-8"))
