"""``pytest -p tests.support.plugins.file_durations``: list the test files that took longest, with their fixtures."""

from collections import Counter

import pytest

_seconds: Counter[str] = Counter()


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    _seconds[report.nodeid.partition("::")[0]] += report.duration


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    terminalreporter.section(f"slowest files, of {_seconds.total():.0f} s in all")
    for file, seconds in _seconds.most_common(40):
        if seconds >= 1:
            terminalreporter.line(f"{seconds:6.1f}s {file}")
