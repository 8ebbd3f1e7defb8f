"""Validation of settings agrees with a full JSON Schema implementation and names every invalid setting."""

import os
import subprocess
import sys
import warnings
from importlib.resources import files

import dask.config
import jsonschema
import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from superlearner import setting
from superlearner.cli.app import sentence
from superlearner.errors import InvalidSpec
from superlearner.setting.schema import wrong

SCHEMA = yaml.safe_load((files("superlearner.setting") / "superlearner-schema.yaml").read_text("utf-8"))[
    "properties"
]["superlearner"]


def names(schema, prefix=""):
    for name, below in schema["properties"].items():
        yield from names(below, f"{prefix}{name}.") if "properties" in below else [prefix + name]


values = (
    st.none()
    | st.booleans()
    | st.integers()
    # JSON takes 1.0 for an integer.
    | st.floats(allow_nan=False).filter(lambda number: not number.is_integer())
    | st.sampled_from(["quorum", "5s", "soon", "-1s", "", "0.5"])
    | st.lists(st.integers(), max_size=2)
    | st.dictionaries(st.text(max_size=3), st.text(max_size=3) | st.integers(), max_size=2)
)


@given(st.sampled_from(sorted(names(SCHEMA))), values)
def test_validation_matches_json_schema(name, value):
    setting = value
    for part in reversed(name.split(".")):
        setting = {part: setting}
    allowed = jsonschema.Draft202012Validator(SCHEMA).is_valid(setting)
    problems = list(wrong(setting, SCHEMA, "superlearner"))
    assert (not problems) == allowed
    assert all(f"superlearner.{name}" in problem for problem in problems)


@given(st.sampled_from(sorted(names(SCHEMA))), values)
def test_a_cluster_never_starts_with_a_setting_that_it_cannot_use(name, value):
    with dask.config.set({f"superlearner.{name}": value}):
        try:
            settings = setting.everything()
        except InvalidSpec as error:
            assert name in str(error)  # noqa: PT017 - some values are right
        else:
            assert not list(wrong(settings, SCHEMA, "superlearner"))


def test_unknown_setting_is_reported_without_traceback():
    with (
        dask.config.set({"superlearner.nodse": 3}),
        pytest.warns(
            UserWarning, match=r"no setting superlearner\.nodse.*Did you mean 'superlearner.nodes'"
        ) as told,
    ):
        setting.everything()
    (warning,) = told
    shown = warnings.formatwarning(warning.message, UserWarning, warning.filename, warning.lineno)
    assert shown.count("\n") == 1


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("superlearner: {lease: 5", "expected ',' or '}'"),
        ("just text", "must have a dict as the top level object"),
    ],
)
def test_a_file_of_settings_that_cannot_be_read_is_named(tmp_path, text, says):
    file = tmp_path / "superlearner.yaml"
    file.write_text(text)
    with pytest.raises(ValueError, match="malformed") as caught:
        dask.config.collect([str(tmp_path)], env={})
    shown = sentence(caught.value)
    assert str(file) in shown
    assert says in shown
    assert "nothing was done" in shown
    assert "Unexpected" not in shown


@pytest.mark.slow
@pytest.mark.parametrize("name", ["superlearner", "superlearner.alerts", "superlearner.request-ids"])
def test_a_value_in_the_place_of_a_section_is_refused(name):
    variable = f"DASK_{name.replace('.', '__').replace('-', '_').upper()}"
    done = subprocess.run(
        [sys.executable, "-c", "from superlearner import setting; setting.everything()"],
        env={**os.environ, variable: "5"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert f"{name} is 5, but must be of type object." in done.stderr


def test_empty_section_is_ignored():
    with dask.config.set({"superlearner": None}):
        assert setting.everything()["lease"] == 3.0
