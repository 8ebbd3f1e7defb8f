"""Where the progress file is. The lessons that a student has added are next to it."""

import os
import sys
from pathlib import Path

from superlearner._util.paths import local_path

#: Overrides the path of the progress file.
PROGRESS_VARIABLE = "SUPERLEARNER_PROGRESS"
#: Names the folder that gets a copy of the progress file, for the teacher.
CLASS_VARIABLE = "SUPERLEARNER_CLASS_DIR"
#: The mount point of a browser's persistent storage.
BROWSER_FILES = Path("/drive")


def default_path() -> Path:
    """Return ``$SUPERLEARNER_PROGRESS``, or a file in the browser's storage or in the user's data directory."""
    named = os.environ.get(PROGRESS_VARIABLE)
    if named:
        return local_path(named, PROGRESS_VARIABLE).expanduser()
    if sys.platform == "emscripten" and BROWSER_FILES.is_dir():
        return BROWSER_FILES / "progress.json"
    data = os.environ.get("XDG_DATA_HOME") or "~/.local/share"
    return Path(data).expanduser() / "superlearner" / "progress.json"
