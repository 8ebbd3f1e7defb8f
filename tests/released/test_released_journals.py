"""The journals of earlier releases get the codes of their reasons, and are not changed by that."""

import shutil

import pytest

import superlearner as sl
from superlearner.core.inspection import why_here
from tests.support.released.releases import RELEASES


@pytest.mark.parametrize("release", RELEASES, ids=lambda folder: folder.name)
def test_placements_are_explained_as_before(release, tmp_path):
    for file in release.glob("state/journal.sqlite*"):
        shutil.copyfile(file, tmp_path / file.name)
    created = sl.open_history(tmp_path).events(kind="sandbox_created")
    assert {event.detail["placement"][0]["reason_code"] for event in created} == {"freest"}
    assert all("(placement: the freest)" in why_here([event]) for event in created)
    assert (tmp_path / "journal.sqlite").read_bytes() == (release / "state/journal.sqlite").read_bytes()
