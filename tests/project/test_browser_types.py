"""What Python and the browser exchange is declared once, in Python."""

import json
import re
import shutil
import subprocess

import pytest

from tests.support.project.browser_types import COMMAND, GENERATED, MODULES, ROOT, schema

#: For each payload, a key that checked JavaScript reads or writes: its schema, its type, and the key.
#: They are renamed all at once, so the keys must differ.
KEYS = [
    ("course", "Entry", "best_steps"),
    ("course", "ListedCopy", "is_duplicate"),
    ("course", "Notebook", "skippable"),
    ("dashboard", "DashboardTraits", "part"),
    ("dashboard", "PageRequest", "page"),
    ("debugger", "ClipView", "pictures"),
    ("debugger", "StepView", "omittedCalls"),
    ("details", "Details", "has_failed"),
    ("details", "Create", "durable"),
    ("film", "Replay", "stops"),
    ("film", "Scene", "statuses"),
    ("film", "ShownAction", "action"),
    ("playback", "Change", "hold"),
    ("replay", "Mark", "toward"),
    ("replay", "PackedView", "packed"),
    ("replay", "ReplayView", "violation"),
    ("stage", "SandboxRow", "crashing"),
    ("stream", "DeltaFrame", "delta"),
    ("stream", "Reconnected", "reconnected"),
    ("toolbar", "Button", "choices"),
    ("toolbar", "Click", "press"),
]


@pytest.mark.parametrize("name", MODULES)
def test_the_committed_schema_is_current(name):
    assert (GENERATED / f"{name}.schema.json").read_text("utf-8") == schema(name), f"run `{COMMAND}`"


def test_every_schema_has_a_module_and_a_key_to_rename():
    schemas = {path.name.removesuffix(".schema.json"): path for path in GENERATED.glob("*.schema.json")}
    assert schemas.keys() == MODULES.keys()
    with_types = {name for name, path in schemas.items() if json.loads(path.read_bytes())["$defs"]}
    assert {name for name, _, _ in KEYS} == with_types
    assert len({key for _, _, key in KEYS}) == len(KEYS)


@pytest.mark.full
@pytest.mark.skipif(not shutil.which("npm"), reason="needs npm")
def test_a_renamed_key_fails_the_check_of_the_javascript(tmp_path):
    for folder in (".ci", "superlearner/frontend"):
        shutil.copytree(ROOT / folder, tmp_path / folder, ignore=shutil.ignore_patterns("node_modules"))
    for name, kind, key in KEYS:
        path = tmp_path / GENERATED.relative_to(ROOT) / f"{name}.schema.json"
        document = json.loads(path.read_bytes())
        declared = document["$defs"][kind]
        declared["properties"]["renamed_" + key] = declared["properties"].pop(key)
        declared["required"] = [
            f"renamed_{key}" if one == key else one for one in declared.get("required", ())
        ]
        path.write_text(json.dumps(document))

    def check(*options):
        command = [tmp_path / ".ci/javascript", *options]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode != 0
        return done.stdout + done.stderr

    assert "details.d.ts is out of date" in check()
    report = check("--write")
    unknown = re.findall(r"""'"?(\w+)"?' (?:does not exist|is not assignable|is missing)""", report)
    assert [key for _, _, key in KEYS if key not in unknown] == [], report
