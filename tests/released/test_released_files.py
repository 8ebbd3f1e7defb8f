"""The recording of a release contains nothing private, and CI can run its code."""

import re
from pathlib import Path

import pytest

from tests.support.released.releases import RELEASES

# In a bucket, the byte that gives the length of a key below ``sandboxes/`` can be a slash.
# The recorded crawler stores the paths of URLs, such as ``/page/1``.
# Release 0.10.0 stored its own code with a proxy's method, and was recorded from ``/site-packages``.
PRIVATE = re.compile(
    rb"(?<![\w.:/])/(?!sandboxes/|page/|site-packages/)(?:[\w.-]+/)+[\w.-]+|-----BEGIN [A-Z ]+-----"
)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("release", RELEASES, ids=lambda folder: folder.name)
def test_recording_has_no_local_paths_or_private_keys(release: Path):
    stored = [release / "progress.json", *release.glob("state/**/*"), *release.glob("bucket/**/*")]
    stored += release.glob("folder/**/*")
    files = filter(Path.is_file, stored)
    found = {path: PRIVATE.findall(path.read_bytes()) for path in files}
    assert len(found) > 2
    assert not {name: private for name, private in found.items() if private}
