"""The systems other than Linux. For Wine, run ``.ci/wine DIR`` and put ``DIR/bin`` on the path.

The tests must then run on Python 3.14 too, because a client sends its classes as bytecode.
"""

import shutil
import sys
import tempfile
from pathlib import Path

import pytest

from tests.support.systems.system_kit import System

TESTS = Path(__file__).parents[1]


@pytest.fixture
def wine():
    python = shutil.which("wine-python")
    if python is None:
        pytest.skip("needs the Python that .ci/wine installs")
    # On drive Z, which is Linux's root, /proc would exist.
    with tempfile.TemporaryDirectory(
        prefix="Zoë #", dir=Path(python).parents[1] / "prefix/drive_c"
    ) as folder:
        yield System("Windows", python, Path(folder), f"C:/{Path(folder).name}")


@pytest.fixture
def imitated_windows(tmp_path):
    return System(
        "Windows", sys.executable, tmp_path, str(tmp_path), {"PYTHONPATH": str(TESTS / "without_linux")}
    )


@pytest.fixture
def imitated_macos(tmp_path):
    return System(
        "macOS", sys.executable, tmp_path, str(tmp_path), {"PYTHONPATH": str(TESTS / "systems/macos")}
    )


@pytest.fixture(
    params=[
        "imitated_windows",
        pytest.param("imitated_macos", marks=pytest.mark.full),
        pytest.param("wine", marks=pytest.mark.full),
    ]
)
def system(request):
    return request.getfixturevalue(request.param)
