"""The table of faults: their arguments are bound and checked."""

import pytest

from superlearner.core.fault_kinds import FAULTS, bind, check_arguments
from superlearner.errors import InvalidSpec


@pytest.mark.parametrize(
    ("fault", "name", "value"),
    [
        *(("delay", "seconds", value) for value in (-1, "soon", True, None, float("inf"), float("nan"))),
        ("delay", "jitter", -1),
        ("delay", "seed", "lucky"),
        ("slow", "bytes_per_second", 0),
        ("drop", "probability", 1.5),
        ("flap", "cut_for", 0),
        ("pause_node", "seconds", -1),
        ("pause_node", "sandboxes", "hall"),
        ("lose_messages", "target", None),
    ],
)
def test_an_invalid_argument_is_refused_by_its_name(fault, name, value):
    with pytest.raises(InvalidSpec, match=f"{name}={value!r} must be .*no fault was injected"):
        check_arguments(fault, {name: value})


@pytest.mark.parametrize("fault", FAULTS)
def test_the_defaults_are_valid(fault):
    optional = {
        n: p.default for n, p in FAULTS[fault].signature.parameters.items() if p.default is not p.empty
    }
    check_arguments(fault, optional)
    assert len(optional) == FAULTS[fault].arguments.count("?")


def test_arguments_are_bound_by_position_or_by_name():
    assert bind("pause_node", ("alpha", 2)) == bind("pause_node", {"seconds": 2, "node": "alpha"})
    with pytest.raises(InvalidSpec, match="cut in the schedule: missing a required argument"):
        bind("cut", ["alpha"])
