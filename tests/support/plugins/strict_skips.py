"""``pytest -p tests.support.plugins.strict_skips``: a skipped test fails, unless its reason is listed here.

CI installs everything that the tests need, so a test that skips for a missing package or program has found a fault.
"""

import re

import pytest

#: Patterns of the reasons that no installation can remove.
EXPECTED = (
    # The test does not apply to this case.
    r"all tests skipped by \+SKIP option",
    r"needs the start method fork",
    r"subshells need ipykernel 7",
    r"uvloop does not list its timers",
    r"a bucket holds no journal",
    r"was recorded without",
    r"the last checkpoint was synced before",
    # It is for another version of Python.
    r"no id was recorded",
    r"SUPERLEARNER_TEST_OTHER_PYTHON is not set",
    r"needs Python 3.15",
    # CI also runs without root.
    r"mounting a file system takes root",
    r"needs the right to give a file away",
    r"needs permission to mount a loop device",
)


def _fail_if_unexpected(report):
    if report.skipped and not hasattr(report, "wasxfail"):
        *_, reason = report.longrepr
        if not any(re.search(pattern, reason) for pattern in EXPECTED):
            report.outcome = "failed"
            report.longrepr = f"{reason}\nInstall what is missing, or list the reason in {__name__}."
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport():
    return _fail_if_unexpected((yield))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report():
    return _fail_if_unexpected((yield))
