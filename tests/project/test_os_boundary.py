"""Only the modules named here depend on the operating system. All others go through ``_util/os_compat``."""

import ast
import re
from pathlib import Path

import pytest

import superlearner
from tests.support.plugins.system_needs import reasons

PACKAGE = Path(superlearner.__file__).parent

#: Prefixes of the modules that run on every system, and choose what to do there.
PORTABLE = (
    "_util/os_compat/",
    "_util/cpython_compat/stdlib.py",
    "cli/lab.py",
    "cluster/client/actors/proxy.py",
    "cluster/dask_compat/plain_comm.py",
    "cluster/local/launch.py",
    "cluster/local/snapshot_socket.py",
    "cluster/node/renewer.py",
    "cluster/wire/process_exits.py",
    "cluster/wire/processes.py",
    "cluster/wire/unix_socket.py",
    "sandbox/actors/server.py",
    "sandbox/host/main.py",
    "sandbox/payloads/blob.py",
    "sandbox/payloads/shared_memory.py",
    "sandbox/spawn/detached.py",
    "sandbox/limits/limits.py",
    "sandbox/limits/prctl.py",
    "sandbox/spawn/start_method.py",
    "sandbox/spawn/temporary_root.py",
    "sandbox/limits/usage.py",
    "testing/virtual/runaway_handlers.py",
)
#: Prefixes of the modules that need Linux for the start method ``fork``.
LINUX = (
    "cluster/local/fork_server.py",
    "cluster/local/guardian.py",
    "sandbox/host/forked_task.py",
    "sandbox/protocol/transport.py",
    "sandbox/spawn/forkserver",
    "sandbox/spawn/template.py",
    "testing/leftovers.py",
)
NAMES = re.compile(
    r"fcntl|grp|msvcrt|pwd|resource|termios|platform\.system|ctypes\.(CDLL|WinDLL|windll)"
    r"|os\.(name|fork|register_at_fork|gete?uid|killpg|setsid|sysconf|uname|waitid|wait4|preadv?|pwrite|O_DIRECTORY)"
    r"|signal\.(setitimer|alarm|pthread_\w+|SIG(?!INT|TERM)[A-Z0-9]+)|socket\.(AF_UNIX|SCM_RIGHTS|(send|recv)_fds)"
)


def depends_on_system(node: ast.AST) -> bool:
    match node:
        case ast.Import(names):
            return any(NAMES.fullmatch(alias.name) for alias in names)
        case ast.ImportFrom(str(module), names):
            return any(map(NAMES.fullmatch, [module, *(f"{module}.{alias.name}" for alias in names)]))
        case ast.Attribute(ast.Name(module), name):
            return bool(NAMES.fullmatch(f"{module}.{name}"))
        case ast.Constant(str(text)):
            return text in ("linux", "darwin", "win32") or text.startswith("/proc/")
        case ast.keyword("pass_fds" | "start_new_session" | "creationflags"):
            return True
    return False


@pytest.mark.slow
def test_exactly_the_named_modules_depend_on_the_system():
    found = [
        file.relative_to(PACKAGE).as_posix()
        for file in PACKAGE.rglob("*.py")
        if any(map(depends_on_system, ast.walk(ast.parse(file.read_bytes()))))
    ]
    named = PORTABLE + LINUX
    assert [module for module in found if not module.startswith(named)] == []
    assert [prefix for prefix in named if not any(module.startswith(prefix) for module in found)] == []


def test_every_test_that_other_systems_skip_exists():
    for file, name in reasons(["Linux", "POSIX"]):
        source = file.read_text("utf-8")
        assert not name or f"def {name.partition('[')[0]}(" in source, (file, name)
