"""Which checks of an exercise count as versions of its code."""

from superlearner.teaching.learner.checked_code import CheckedCode, last_pass
from superlearner.teaching.learner.progress import Progress


def test_a_pass_stays_if_the_same_code_fails_later(tmp_path):
    code = CheckedCode(Progress(tmp_path / "progress.json"))
    for outcome in ("passed", "passed", "wrong"):
        code.keep("lesson", "counter", outcome, "same")
    versions = code.versions("lesson", "counter")
    assert [version.outcome for version in versions] == ["passed", "wrong"]
    assert last_pass(versions).source == "same"
