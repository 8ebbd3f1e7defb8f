"""Recognises students' home folders among collected files, as from JupyterHub. Each is named after its student."""

import os
from collections.abc import Collection, Iterable
from contextlib import suppress
from functools import cache
from pathlib import Path, PurePath

from superlearner.teaching.definition.course import course_folder

#: The folder of notebooks, and the progress file, below a home.
NOTEBOOKS = "superlearner"
PROGRESS = (".local", "share", "superlearner", "progress.json")
#: The files that mark a virtual environment and a conda installation, and the folders that those install into.
_ENVIRONMENT_MARKERS = ("pyvenv.cfg", "conda-meta/history")
_INSTALLED = ("bin", "envs", "etc", "include", "lib", "lib64", "Lib", "Library", "pkgs", "Scripts", "share")


@cache
def course_notebooks() -> frozenset[str]:
    """Return the file names of the notebooks that every learner gets."""
    return frozenset(path.name for path in (course_folder() / "notebooks").glob("*.ipynb"))


def home_of_progress[P: PurePath](file: P) -> P | None:
    """Return the home whose progress file this is, if it is one.

    >>> home_of_progress(PurePath("home/ann/.local/share/superlearner/progress.json")).name
    'ann'
    """
    return file.parents[len(PROGRESS) - 1] if file.parts[-len(PROGRESS) :] == PROGRESS else None


def homes_among[P: PurePath](files: Iterable[P]) -> set[P]:
    """Return the folders that have a progress file, or a notebook of the course, where a home has it.

    >>> files = ["ann/superlearner/playground.ipynb", "teacher/superlearner/bob.ipynb"]
    >>> [home.name for home in homes_among(map(PurePath, files))]
    ['ann']
    """
    homes = set()
    for file in files:
        if file.parent.name == NOTEBOOKS and file.name in course_notebooks():
            homes.add(file.parent.parent)
        elif (home := home_of_progress(file)) is not None:
            homes.add(home)
    return homes


def login_of(account: str) -> str:
    r"""Return an account's login, without a domain or the prefix that The Littlest JupyterHub adds.

    >>> login_of(r"CAMPUS\cy"), login_of("jupyter-ann")
    ('cy', 'ann')
    """
    return account.rpartition("\\")[2].removeprefix("jupyter-")


def installed_folders[P: PurePath](files: Iterable[P]) -> set[P]:
    """Return the folders in which Python environments keep libraries, which are nobody's work.

    >>> PurePath("ann/venv/lib") in installed_folders([PurePath("ann/venv/pyvenv.cfg")])
    True
    """
    roots = {
        file.parents[marker.count("/")]
        for file in files
        for marker in _ENVIRONMENT_MARKERS
        if f"/{file.as_posix()}".endswith(f"/{marker}")
    }
    return {root / name for root in roots for name in _INSTALLED}


def home_around(path: Path) -> Path | None:
    """Return the home on disk whose folder of notebooks is, or contains, `path`."""
    for folder in (path, *path.parents):
        if folder.name == NOTEBOOKS:
            with suppress(OSError):
                markers = [*folder.iterdir(), folder.parent.joinpath(*PROGRESS)]
                if homes_among(filter(Path.is_file, markers)):
                    return folder.parent
    return None


def is_home(folder: Path) -> bool:
    """Return whether a folder on disk is a home."""
    return os.path.isfile(folder.joinpath(*PROGRESS)) or home_around(folder / NOTEBOOKS) == folder  # noqa: PTH113


def absolute(path: str | Path) -> Path:
    """Return an absolute path without ``..``. Unlike `Path.resolve`, it stays in a home even if it is a link."""
    return Path(os.path.normpath(Path(path).absolute()))


def is_in_any(file: PurePath, homes: Collection[PurePath]) -> bool:
    """Return whether a file is in one of the homes."""
    return any(folder in homes for folder in file.parents)
