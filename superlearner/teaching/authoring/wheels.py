"""Writes wheels from installed packages, so that neither a source tree nor a build backend is needed."""

import hashlib
import io
import re
import zipfile
from base64 import urlsafe_b64encode
from collections.abc import Iterable, Iterator
from importlib.metadata import Distribution
from pathlib import Path

_WHEEL = "Wheel-Version: 1.0\nGenerator: superlearner\nRoot-Is-Purelib: true\nTag: py3-none-any\n"


def wheel(package: Distribution, files: Iterable[tuple[str, bytes]]) -> tuple[str, bytes]:
    """Return the name and the content of a wheel for any platform, with these files and the metadata of `package`."""
    stem = f"{re.sub(r'[-_.]+', '_', package.metadata['Name']).lower()}-{package.version}"
    contents = dict(files) | {f"{stem}.dist-info/WHEEL": _WHEEL.encode()}
    licences = [f"licenses/{name}" for name in package.metadata.get_all("License-File") or ["LICENSE"]]
    for name in ("METADATA", "entry_points.txt", *licences):
        if text := package.read_text(name):
            contents[f"{stem}.dist-info/{name}"] = text.encode()
    record = f"{stem}.dist-info/RECORD"
    lines = [f"{name},sha256={_digest(data)},{len(data)}\n" for name, data in contents.items()]
    contents[record] = "".join([*lines, f"{record},,\n"]).encode()
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for name, data in contents.items():
            archive.writestr(zipfile.ZipInfo(name), data, zipfile.ZIP_DEFLATED)  # without a timestamp
    return f"{stem}-py3-none-any.whl", content.getvalue()


def files_below(folder: Path, place: str) -> Iterator[tuple[str, Path]]:
    """Yield the files of a folder, each with its name in an archive that has them at `place`."""
    for path in sorted(folder.rglob("*")):
        if path.is_file() and "__pycache__" not in path.parts:
            yield f"{place}/{path.relative_to(folder).as_posix()}", path


def _digest(data: bytes) -> str:
    return urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
