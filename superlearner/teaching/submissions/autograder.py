"""Writes the zip file that a teacher uploads to Gradescope as an assignment's autograder.

The layout follows https://gradescope-autograders.readthedocs.io/en/latest/specs/.

It is shaped by Gradescope's defaults (https://gradescope-autograders.readthedocs.io/en/latest/troubleshooting/):
768 MB of memory, a score of zero after ten minutes, and Ubuntu 22.04 with Python 3.10. So ``setup.sh`` uses uv to
install the teacher's minor version of Python, and their versions of the direct dependencies.
"""

import io
import json
import stat
import sys
import zipfile
from collections.abc import Iterator, Mapping
from contextlib import suppress
from importlib.metadata import PackageNotFoundError, distribution, version
from pathlib import Path

from packaging.requirements import Requirement
from packaging.version import Version

import superlearner
from superlearner._util import new_files
from superlearner.errors import SuperlearnerError
from superlearner.teaching.authoring.wheels import files_below, wheel
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_files import files_in, notebook_files

#: Seconds of Gradescope's time limit that are kept for starting up and for writing the results.
_RESERVE = 60
#: MiB for each process of a check, which leaves room for the grader within Gradescope's 768 MB.
_MEMORY = 560
#: Left out of the wheel: an autograder has its one lesson beside it.
_EXCLUDED = ("superlearner/frontend/", "superlearner/teaching/lessons/", "superlearner/teaching/notebooks/")
#: Marks an archive that may be replaced.
_COMMENT = b"superlearner autograder"

_SETUP = """\
#!/usr/bin/env bash
# Gradescope runs this once, to build the image. Its own Python is too old, so uv installs another.
set -euo pipefail
cd "${{AUTOGRADER_ROOT:-/autograder}}"

if ! python3 -m pip --version; then
    apt-get update
    DEBIAN_FRONTEND=noninteractive apt-get install --yes python3-pip
fi
python3 -m pip install --no-cache-dir --upgrade --target tools uv

export UV_PYTHON_INSTALL_DIR="$PWD/python" UV_NO_CACHE=1
tools/bin/uv venv --clear --python {python} environment
tools/bin/uv pip install --python environment/bin/python --compile-bytecode \\
    --constraints source/constraints.txt --requirements source/requirements.txt "./source/{wheel}[lab]"

# Fail now, and not for each student, if the lesson's checks cannot be loaded.
environment/bin/python -m superlearner.teaching.submissions.gradescope source/settings.json
"""
_RUN = """\
#!/usr/bin/env bash
# Gradescope runs this for each upload.
set -euo pipefail
cd "${AUTOGRADER_ROOT:-/autograder}"
mkdir -p results
exec environment/bin/python -m superlearner.teaching.submissions.gradescope \\
    source/settings.json submission results/results.json
"""


class AutograderNotWritten(SuperlearnerError):
    """An autograder's zip file cannot be written."""

    code = "autograder_not_written"


def seconds_per_exercise(minutes: int, exercises: int) -> int:
    """Return a timeout with which all exercises end within Gradescope's limit, at which the score would be zero.

    >>> seconds_per_exercise(10, 3)
    180
    """
    return max(1, (60 * minutes - _RESERVE) // exercises)


def write_autograder(
    lesson: Lesson, path: Path, points: Mapping[str, float], seed: int, timeout: int
) -> None:
    """Write the autograder of `lesson` to `path`. Only an earlier autograder is replaced.

    Raises
    ------
    AutograderNotWritten
        If `path` is another file, or cannot be written.
    """
    settings = {"lesson": lesson.name, "points": points, "seed": seed, "timeout": timeout, "memory": _MEMORY}
    try:
        if path.exists() and not path.read_bytes().endswith(_COMMENT):
            raise AutograderNotWritten(
                f"{path} exists and is not an autograder. Nothing was written; choose another name with --output."
            )
        new_files.replace(path, _archive(_files(lesson, settings, skip=path)))
    except OSError as error:
        raise AutograderNotWritten(
            f"{path} was not written: {error.strerror or error}. Fix that, or choose another --output."
        ) from None


def _files(lesson: Lesson, settings: Mapping[str, object], skip: Path) -> dict[str, bytes]:
    package = files_below(Path(superlearner.__file__).parent, "superlearner")
    contents = [(name, path.read_bytes()) for name, path in package if not name.startswith(_EXCLUDED)]
    wheel_name, wheel_content = wheel(distribution("superlearner"), contents)
    python = f"{sys.version_info.major}.{sys.version_info.minor}"
    own = {
        name: path.read_bytes()
        for name, path in (notebook_files(lesson) | files_in(lesson.folder)).items()
        if path.resolve() != skip.resolve()
    }
    return {
        "setup.sh": _SETUP.format(python=python, wheel=wheel_name).encode(),
        "run_autograder": _RUN.encode(),
        "settings.json": json.dumps(settings, indent=2).encode(),
        "constraints.txt": "".join(sorted(set(_installed_versions()))).encode(),
        "requirements.txt": own.get("requirements.txt", b"# The lesson needs no other packages.\n"),
        wheel_name: wheel_content,
    } | {f"lessons/{lesson.name}/{name}": data for name, data in own.items()}


def _installed_versions() -> Iterator[str]:
    """Yield a constraint for each direct dependency, so that the checks run with the teacher's versions."""
    for requirement in map(Requirement, distribution("superlearner").requires or ()):
        if requirement.marker is None or requirement.marker.evaluate({"extra": "lab"}):
            with suppress(PackageNotFoundError):
                installed = Version(version(requirement.name))
                if installed in requirement.specifier and not (installed.is_prerelease or installed.local):
                    yield f"{requirement.name}=={installed}\n"


def _archive(files: Mapping[str, bytes]) -> bytes:
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        archive.comment = _COMMENT
        for name, data in files.items():
            member = zipfile.ZipInfo(name)
            member.create_system = 3  # Unix, whose permissions follow
            member.external_attr = (stat.S_IFREG | (0o755 if data.startswith(b"#!") else 0o644)) << 16
            archive.writestr(member, data, zipfile.ZIP_DEFLATED)
    return content.getvalue()
