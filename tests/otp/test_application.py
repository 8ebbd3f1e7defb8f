"""Applications that are named by import path."""

import pytest

from superlearner.errors import InvalidSpec
from superlearner.otp.application import as_application


@pytest.mark.parametrize(
    ("source", "reason"),
    [
        (
            "x = 1\ndef f(:",
            r"SyntaxError: .* \(shop_of_{n}\.py, line 2\); nothing was changed\. Fix that line",
        ),
        ("x = 1\n1 / 0", r"ZeroDivisionError: division by zero \(shop_of_{n}\.py, line 2\); nothing"),
        ("import sys\nsys.exit(3)", r"SystemExit: 3 \(shop_of_{n}\.py, line 2\); nothing"),
        ("import json\njson.loads('')", r"JSONDecodeError: .* \(shop_of_{n}\.py, line 2\); nothing"),
        ("\nimport no_such_module", r"No module named 'no_such_module' \(shop_of_{n}\.py, line 2\); nothing"),
        ("App = 1", r"has no attribute 'app'; nothing was changed\. Correct the name"),
    ],
    ids=["syntax", "error", "exit", "library", "import", "name"],
)
def test_import_error_names_the_line_to_fix(source, reason, tmp_path, monkeypatch, request):
    number = request.node.callspec.id
    (tmp_path / f"shop_of_{number}.py").write_text(source)
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(InvalidSpec, match=reason.replace("{n}", number)):
        as_application(f"shop_of_{number}:app")
