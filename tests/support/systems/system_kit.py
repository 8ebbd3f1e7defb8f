"""Runs Python as a user of another system would: in CPython for Windows under Wine, or in an imitation on Linux."""

import os
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

from tests.support.pace import scaled


@dataclass
class System:
    """A Python, and the folder in which it runs."""

    name: str
    python: str
    folder: Path
    #: That folder's path on the system.
    own_path: str
    variables: dict[str, str] = field(default_factory=dict)

    def run(self, *arguments: str, code: int = 0, encoding: str = "utf-8", **variables: str) -> str:
        """Run Python, check its exit code, and return what it has written to stdout and then to stderr."""
        places = {
            f"SUPERLEARNER_{name}": f"{self.own_path}/{name.lower()}"
            for name in ("RUNTIME_DIR", "STATE_DIR", "PROGRESS")
        }
        done = subprocess.run(
            [self.python, *arguments],
            cwd=self.folder,
            env=os.environ | places | self.variables | variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding=encoding,
            errors="replace",
            timeout=scaled(600),
            check=False,
        )
        output = done.stdout + done.stderr
        assert done.returncode == code, output
        return output

    def command(self, *arguments: str, **options) -> str:
        return self.run("-m", "superlearner", *arguments, **options)

    def script(self, source: str, *arguments: str, **options) -> str:
        (self.folder / "script.py").write_text(source, "utf-8")
        return self.run("script.py", *arguments, **options)
