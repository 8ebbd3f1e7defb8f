"""The site's Python packages: Pyodide's runtime, the wheels next to it, and their index."""

import gzip
import hashlib
import json
import re
import shutil
import subprocess
import sys
import tarfile
import zipfile
from collections.abc import Iterable, Iterator
from importlib.metadata import Distribution, distribution
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

import superlearner
from superlearner._util.assets import asset
from superlearner.errors import SuperlearnerError
from superlearner.teaching.authoring import wheels
from superlearner.teaching.definition import syllabus_file
from superlearner.teaching.site.content_names import digest

#: Pyodide's index of packages, which names each wheel with its hash.
INDEX = "pyodide-lock.json"
#: Python's own modules, which Pyodide imports from this archive.
STANDARD_LIBRARY = "python_stdlib.zip"
#: Pyodide's entry module, for which `python.mjs` stands in.
_MODULE = "pyodide.mjs"
#: A module that imports what a first cell needs, written by `bytecode.py`; the fallback imports only the kernel.
FIRST_IMPORTS = "first_imports.py"
_KERNEL_IMPORTS = b"import piplite.piplite, pyodide_kernel\n"
#: What the kernel and the lessons import; their dependencies are added.
WANTED = (
    *("micropip", "ipython", "jedi", "comm", "packaging"),
    *("ipywidgets", "jupyterlab-widgets", "anywidget", "cloudpickle"),
)
#: Packages with an optional C extension and no pure wheel, so one is built from the installed copy.
WITHOUT_C = ("msgpack", "pyyaml")
#: The values for the environment markers of requirements.
_BROWSER = {"extra": "", "sys_platform": "emscripten", "platform_system": "Emscripten", "os_name": "posix"}
_BROWSER |= {"python_version": "3.14", "python_full_version": "3.14.2"}
#: Left out of the wheel: what a browser cannot use, and the lessons, which each site chooses.
_EXCLUDED = (
    *("superlearner/cli/", "superlearner/frontend/", "superlearner/cluster/local/"),
    *("superlearner/teaching/notebooks/", "superlearner/teaching/lessons/"),
    *("superlearner/teaching/site/tour.webp", "superlearner/teaching/site/tour_still.png"),
    # A lesson that was made from a template may still have its solution.
    *("superlearner/teaching/authoring/template/", "superlearner/teaching/authoring/protocol_template/"),
)
#: Left out of other packages to shrink the download: JupyterLab's files, tests, and Python 2 and Django stubs.
_UNUSED = re.compile(r"\.data/|/tests/|/typeshed/\w+/2/|/django-stubs/.")
#: Moves the working directory to the end of ``sys.path``. Each lookup there is a round trip to the page, which adds
#: up to seconds for the hundreds of modules of a first cell.
_SITECUSTOMIZE = """
import sys


class WorkingDirectoryLast:
    @staticmethod
    def find_spec(name, path=None, target=None):
        if sys.path[:1] == [""]:
            sys.path.append(sys.path.pop(0))


sys.meta_path.insert(0, WorkingDirectoryLast)
"""


class SiteNotBuilt(SuperlearnerError):
    """A part of the site is missing."""

    code = "site_not_built"


def unpack_runtime(target: Path, source: Path | None, version: str) -> None:
    """Unpack Pyodide's npm package into `target`, from an archive or a folder, or else download `version`."""
    target.mkdir(parents=True)
    if source is None:
        _run(["npm", "pack", "--silent", f"pyodide@{version}"], target.parent, "Pyodide's npm package")
        source = next(target.parent.glob("pyodide-*.tgz"))
    for name, content in _files_of(source):
        if not name.endswith((".map", ".html", ".d.ts")):
            (target / name).write_bytes(content)
    for name in (INDEX, STANDARD_LIBRARY):
        if not (target / name).exists():
            raise SiteNotBuilt(f"{source} is not the npm package of Pyodide: it has no {name}.")
    with zipfile.ZipFile(target / STANDARD_LIBRARY, "a") as archive:
        archive.writestr(zipfile.ZipInfo("sitecustomize.py"), _SITECUSTOMIZE)


def _files_of(package: Path) -> Iterator[tuple[str, bytes]]:
    """Yield the files of an npm package that has no folders."""
    if package.is_dir():
        yield from ((path.name, path.read_bytes()) for path in package.iterdir() if path.is_file())
        return
    try:
        with tarfile.open(package) as archive:
            for member in archive:
                if (file := archive.extractfile(member)) is not None:
                    yield Path(member.name).name, file.read()
    except tarfile.TarError as error:
        raise SiteNotBuilt(f"{package} cannot be unpacked: {error}.") from None


def add_packages(
    runtime: Path, more: Iterable[Path], lessons: Iterable[Path], syllabus: bytes | None = None
) -> list[str]:
    """Put all packages beside Pyodide's runtime, and write the index; return their names.

    `more`: further wheels, such as those of the kernel. `lessons`: the folders of the site's lessons.
    `syllabus`: the content of its syllabus.
    """
    index = json.loads((runtime / INDEX).read_text("utf-8"))
    newest = {wheel.name.partition("-")[0]: wheel for wheel in sorted(more)}
    for wheel in newest.values():
        shutil.copy(wheel, runtime)
    _write_own_wheel(runtime, lessons, syllabus)
    for name in WITHOUT_C:
        _write_pure_wheel(runtime, distribution(name))
    have = {_package_of(wheel) for wheel in runtime.glob("*.whl")}
    waiting = [name for name in WANTED if name not in have]
    while waiting:
        _download(runtime, waiting, index["packages"])
        have |= set(waiting)
        needed = {need for wheel in runtime.glob("*.whl") for need in _needs(wheel)}
        waiting = sorted(needed - have - {"widgetsnbextension"})
    for wheel in runtime.glob("*.whl"):
        _write_archive(wheel, [file for file in _read_wheel(wheel).items() if not _UNUSED.search(file[0])])
    have = {_package_of(wheel) for wheel in runtime.glob("*.whl")}
    packages = {_package_of(wheel): _entry(wheel, have) for wheel in sorted(runtime.glob("*.whl"))}
    (runtime / INDEX).write_text(json.dumps({**index, "packages": packages}, indent=1), "utf-8")
    return sorted(packages)


def installed_modules(runtime: Path) -> set[str]:
    """Return the top-level modules that `add_packages` has provided, and those of Pyodide itself."""
    packages = json.loads((runtime / INDEX).read_text("utf-8"))["packages"]
    return {"js", "pyodide", *(module for package in packages.values() for module in package["imports"])}


def add_bytecode(runtime: Path, cells: Iterable[str]) -> None:
    """Add the bytecode of what `cells` import, compiled by this Pyodide under Node.js.

    Raises `SiteNotBuilt` if that fails; the site then still works, but starts more slowly.
    """
    with TemporaryDirectory(prefix="superlearner-bytecode-") as work:
        copy = Path(work) / "runtime"  # so that a failure leaves the original intact
        shutil.copytree(runtime, copy)
        (copy / "cells.py").write_text("\n".join(cells), "utf-8")
        program = Path(__file__).with_name("bytecode.mjs")
        _run(["node", str(program), str(copy), str(copy / "cells.py")], copy, "bytecode for a faster start")
        for output in (*copy.glob("*.whl"), *copy.glob("*.zip"), copy / FIRST_IMPORTS):
            shutil.copy(output, runtime)


def pack(runtime: Path) -> None:
    """Put the files of all wheels into one archive, which a browser unpacks much faster, and let it start Python."""
    first = runtime / FIRST_IMPORTS
    files = {FIRST_IMPORTS: first.read_bytes() if first.exists() else _KERNEL_IMPORTS}
    first.unlink(missing_ok=True)
    for wheel in sorted(runtime.glob("*.whl")):
        files |= {name: content for name, content in _read_wheel(wheel).items() if not name.endswith("/")}
        wheel.unlink()
    index = json.dumps([(name, len(content)) for name, content in files.items()]).encode()
    packed = b"".join((len(index).to_bytes(4, "little"), index, *files.values()))
    known = json.loads((runtime / INDEX).read_text("utf-8"))
    (runtime / INDEX).write_text(json.dumps({**known, "packages": {}}), "utf-8")
    names = {"runtime": _move_into_named_folder(runtime), "packages": f"packages-{digest(packed)}.bin"}
    (runtime / names["packages"]).write_bytes(gzip.compress(packed, mtime=0))
    (runtime / "current.json").write_text(json.dumps(names), "utf-8")
    (runtime / _MODULE).write_text(asset("python.mjs"), "utf-8")


def _move_into_named_folder(runtime: Path) -> str:
    """Move Pyodide's files into a subfolder that is named by their content, and return its name."""
    paths = sorted(runtime.iterdir())
    folder = runtime / f"runtime-{digest(b''.join(path.read_bytes() for path in paths))}"
    folder.mkdir()
    for path in paths:
        path.rename(folder / path.name)
    return folder.name


def _download(target: Path, names: Iterable[str], known: dict[str, Any]) -> None:
    """Download wheels in Pyodide's versions, or else in the installed ones."""
    wanted = [
        f"{name}=={known[name]['version'] if name in known else distribution(name).version}" for name in names
    ]
    command = [sys.executable, "-m", "pip", "download", "--quiet", "--no-deps", "--dest", str(target)]
    command += ["--only-binary=:all:", "--platform=any", "--implementation=py", "--abi=none"]
    _run([*command, "--python-version=3.14", *wanted], target, "wheels")


def _run(command: list[str], folder: Path, what: str) -> None:
    program = shutil.which(command[0]) or command[0]  # on Windows, npm is npm.cmd
    try:
        done = subprocess.run(
            [program, *command[1:]], cwd=folder, capture_output=True, text=True, errors="replace", check=False
        )
    except FileNotFoundError:
        raise SiteNotBuilt(f"{command[0]} is needed to get {what}, and is not installed.") from None
    if done.returncode:
        raise SiteNotBuilt(f"Could not get {what}: {done.stderr.strip()[-500:]}")


def _package_of(wheel: Path) -> str:
    return canonicalize_name(wheel.name.partition("-")[0])


def _read_wheel(wheel: Path) -> dict[str, bytes]:
    with zipfile.ZipFile(wheel) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


def _write_archive(path: Path, files: Iterable[tuple[str, bytes]]) -> None:
    """Write a zip archive without timestamps, so that it is reproducible."""
    with zipfile.ZipFile(path, "w") as archive:
        for name, content in files:
            archive.writestr(zipfile.ZipInfo(name), content, zipfile.ZIP_DEFLATED)


def _needs(wheel: Path) -> Iterator[str]:
    """Yield the names of the packages that a wheel needs in a browser, without its extras."""
    if wheel.name.startswith("superlearner-"):
        return  # `WANTED` has what it needs here
    with zipfile.ZipFile(wheel) as archive:
        metadata = next(name for name in archive.namelist() if name.endswith(".dist-info/METADATA"))
        lines = archive.read(metadata).decode().partition("\n\n")[0].splitlines()
    needs = [Requirement(line.partition(": ")[2]) for line in lines if line.startswith("Requires-Dist: ")]
    yield from (
        canonicalize_name(one.name) for one in needs if not one.marker or one.marker.evaluate(_BROWSER)
    )


def _entry(wheel: Path, have: set[str]) -> dict[str, Any]:
    """Return a wheel's entry in Pyodide's index."""
    with zipfile.ZipFile(wheel) as archive:
        tops = {path.split("/")[0] for path in archive.namelist() if path.endswith(".py")}
    return {
        "name": _package_of(wheel),
        "version": wheel.name.split("-")[1],
        "file_name": wheel.name,
        "install_dir": "site",
        "sha256": hashlib.sha256(wheel.read_bytes()).hexdigest(),
        "package_type": "package",
        "imports": sorted(
            top.removesuffix(".py") for top in tops if not top.endswith((".data", ".dist-info"))
        ),
        "depends": sorted(set(_needs(wheel)) & have),
        "unvendored_tests": False,
    }


def _write_wheel(target: Path, package: Distribution, files: Iterable[tuple[str, bytes]]) -> None:
    name, content = wheels.wheel(package, files)
    (target / name).write_bytes(content)


def _write_pure_wheel(target: Path, package: Distribution) -> None:
    """Write a wheel with the Python files of an installed package."""
    found = [(str(file), Path(str(file.locate()))) for file in package.files or () if file.suffix == ".py"]
    _write_wheel(target, package, [(name, path.read_bytes()) for name, path in sorted(found)])


def _write_own_wheel(target: Path, lessons: Iterable[Path], syllabus: bytes | None = None) -> None:
    """Write a wheel with these lessons and the parts of superlearner that a browser can use."""
    from superlearner.views.charts.chart import PREBUILT, prebuilt_figures

    files = {
        name: path
        for name, path in wheels.files_below(Path(superlearner.__file__).parent, "superlearner")
        if not name.startswith(_EXCLUDED)
    }
    for lesson in lessons:
        files |= wheels.files_below(lesson, f"superlearner/teaching/lessons/{lesson.name}")
    contents = [(name, path.read_bytes()) for name, path in sorted(files.items())]
    contents.append((f"superlearner/views/static/{PREBUILT}", prebuilt_figures()))
    if syllabus is not None:
        contents.append((f"superlearner/teaching/{syllabus_file.FILE_NAME}", syllabus))
    _write_wheel(target, distribution("superlearner"), contents)
