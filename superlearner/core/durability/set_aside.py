"""Checkpoints that did not load, kept until they are restored or their sandbox is destroyed.

Every later checkpoint *carries* them: their payloads and segments follow its own segments in its manifest, and its
field ``aside`` describes them. So each store keeps them once, they follow the sandbox to other nodes, and the write
that would replace such a checkpoint also saves it.

The field ``aside`` is optional, and holds JSON. Release 0.4.0 cannot read a checkpoint that has it.
"""

import json
from dataclasses import replace

from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.retention import Version
from superlearner.core.durability.segments import checksum_of, ids_in, payload_id, size_of
from superlearner.core.info import CheckpointInfo

#: Maximum number per sandbox. The oldest ones stay: later ones only have what happened after the first loss.
MAX_SET_ASIDE = 8


class SetAside:
    """The checkpoints that an instance has set aside, or has taken over from an earlier one.

    >>> aside = SetAside()
    >>> aside.add(CheckpointVersion.of("shop", 1, 5, b"500 rows"))
    >>> later = aside.attach(CheckpointVersion.of("shop", 1, 6, b"no rows"))
    >>> [(version.seq, version.payload) for version in carried(later)]
    [(5, b'500 rows')]
    """

    def __init__(self) -> None:
        self.versions: dict[Version, CheckpointVersion] = {}

    def add(self, version: CheckpointVersion) -> None:
        """Set a version aside."""
        if version.intact or version.version not in self.versions:
            self.versions[version.version] = own_part(version)

    def release(self, version: CheckpointVersion) -> None:
        """Stop keeping a version that has been restored."""
        self.versions.pop(version.version, None)

    def prune(self) -> dict[Version, str]:
        """Drop the versions that can no longer be kept; return the reason for each."""
        dropped = {
            key: "its files are missing or damaged" for key, one in self.versions.items() if not one.intact
        }
        for key in sorted(self.versions.keys() - dropped.keys())[MAX_SET_ASIDE - 1 : -1]:
            dropped[key] = f"at most {MAX_SET_ASIDE} are kept"
        for key in dropped:
            del self.versions[key]
        return dropped

    def attach(self, version: CheckpointVersion) -> CheckpointVersion:
        """Return a new version that carries those set aside."""
        contents = dict(zip(ids_in(version.manifest), version.segments, strict=True))
        rows = []
        for one in sorted(self.versions.values(), reverse=True):
            manifest = payload_id(one.version, one.size, one.checksum) + one.manifest
            for id, content in zip(ids_in(manifest), (one.payload, *one.segments), strict=True):
                contents.setdefault(id, content)
            rows.append([one.epoch, one.seq, one.at, one.next_serial, manifest.hex()])
        aside = json.dumps({"own": len(version.segments), "versions": rows})
        return replace(version, manifest=b"".join(contents), segments=tuple(contents.values()), aside=aside)


def own_part(version: CheckpointVersion) -> CheckpointVersion:
    """Return a version without those that it carries."""
    if not version.aside:
        return version
    own = json.loads(version.aside)["own"]
    manifest = b"".join(ids_in(version.manifest)[:own])
    return replace(version, manifest=manifest, segments=version.segments[:own], aside="")


def carried(version: CheckpointVersion) -> list[CheckpointVersion]:
    """Return the versions that one carries, newest first; they are not intact if it lacks their contents."""
    if not version.aside:
        return []
    contents = version.contents()
    found = []
    for epoch, seq, at, next_serial, manifest in json.loads(version.aside)["versions"]:
        payload, *segments = ids_in(bytes.fromhex(manifest))
        found.append(
            CheckpointVersion(
                version.sandbox,
                epoch,
                seq,
                at,
                size_of(payload),
                checksum_of(payload),
                contents.get(payload, b""),
                next_serial,
                b"".join(segments),
                tuple(contents.get(id, b"") for id in segments),
                source=version.source,
            )
        )
    return found


def list_carried(version: CheckpointVersion) -> list[CheckpointInfo]:
    """Describe the versions that one carries; it needs no contents for that."""
    return [CheckpointInfo(*one.version, one.size, one.at, set_aside=True) for one in carried(version)]
