"""Commands in advice, for the shell of this system: PowerShell on Windows, and a POSIX shell elsewhere."""

import shlex
import sys

_POWERSHELL = sys.platform == "win32"
#: Ends a line of a command that continues on the next.
CONTINUATION = "`" if _POWERSHELL else "\\"


def program(path: str) -> str:
    """Return the start of a command that runs the program at `path`."""
    if not _POWERSHELL:
        return shlex.quote(path)
    if all(character.isalnum() or character in "\\:._-" for character in path):
        return path
    escaped = path.replace("'", "''")
    return f"& '{escaped}'"


def switched_on(variable: str) -> str:
    """Return the assignment of 1 to an environment variable."""
    return f"$env:{variable}=1" if _POWERSHELL else f"{variable}=1"
