"""Binder, without Docker: the files as repo2docker reads them, and its steps in a clean environment."""

import json
import os
import shutil
import socket
import subprocess
import sys
import tomllib
from contextlib import suppress
from pathlib import Path
from urllib.request import urlopen

import psutil
import pytest
from packaging.requirements import Requirement

from tests.support.views.lab import wait_for_server

ROOT = Path(__file__).parents[2]
BINDER = ROOT / "binder"
PINS = [
    line
    for line in (BINDER / "requirements.txt").read_text("utf-8").splitlines()
    if line and not line.startswith("#")
]
#: Like the program with which BinderHub starts a server.
LAUNCHER = ["python3", "-c", "import os, sys; os.execvp('jupyter-lab', sys.argv)"]
PRINT_ARGUMENTS = r'printf "%s\n" "$@"'


def wanted() -> list[Requirement]:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
    return [Requirement(text) for text in project["dependencies"] + project["optional-dependencies"]["lab"]]


def normal(name: str) -> str:
    return name.lower().replace("_", "-")


def test_every_line_is_an_exact_pin_from_the_index():
    for line in PINS:
        (specifier,) = Requirement(line).specifier
        assert specifier.operator == "==", line
        assert Requirement(line).url is None, "a local or direct line would void the cached layer"


@pytest.mark.parametrize("requirement", wanted(), ids=str)
def test_the_pins_satisfy_the_project(requirement: Requirement):
    pinned = {
        normal(Requirement(line).name): next(iter(Requirement(line).specifier)).version for line in PINS
    }
    assert requirement.specifier.contains(pinned[normal(requirement.name)])


def test_the_python_is_the_latest_that_repo2docker_has():
    assert (BINDER / "runtime.txt").read_text("utf-8").strip() == "python-3.14"


@pytest.mark.parametrize("name", ["postBuild", "start"])
def test_the_scripts_are_executable_and_are_valid_bash(name: str):
    path = BINDER / name
    assert os.access(path, os.X_OK)
    assert path.read_text("utf-8").startswith("#!/bin/bash\n")
    subprocess.run(["bash", "-n", str(path)], check=True)


def test_start_execs_its_arguments():
    assert (BINDER / "start").read_text("utf-8").splitlines()[-1] == 'exec "$@"'


def test_the_pins_replace_the_notebook_of_the_base_image():
    """Each minor version of Notebook 7 needs the same minor version of JupyterLab 4."""
    pinned = dict(line.split("==") for line in PINS)
    assert pinned["notebook"].split(".")[1] == pinned["jupyterlab"].split(".")[1]


def write_files(folder: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
        (folder / name).chmod(0o755)


def start(folder: Path, command: list[str], script: str) -> list[str]:
    """Run a command whose program is `script`; return its output, and that of the cluster's start."""
    write_files(folder, {command[0]: f"#!/bin/bash\n{script}", "superlearner": '#!/bin/bash\necho "$*"'})
    env = {"PATH": f"{folder}:/usr/bin:/bin", "JUPYTER_RUNTIME_DIR": str(folder)}
    output = subprocess.check_output([BINDER / "start", *command], cwd=folder, env=env, text=True, timeout=30)
    return output.splitlines()


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "command", [LAUNCHER, ["jupyter", "notebook", "--ip", "127.0.0.1"], ["jupyterhub-singleuser"]]
)
def test_the_cluster_starts_after_a_server_that_has_the_templates_flag(command: list[str], tmp_path: Path):
    output = start(tmp_path, command, f"sleep 0.1; {PRINT_ARGUMENTS}; touch jpserver-$$.json")
    assert output == [
        *command[1:],
        "--ServerApp.extra_template_paths=/etc/jupyter/templates",
        "start --nodes 3",
    ]


def test_no_cluster_starts_if_the_server_exits(tmp_path: Path):
    assert start(tmp_path, ["jupyter-lab"], "") == []


@pytest.mark.parametrize(
    "command",
    [
        ["python3", "-c", "print('jupyter-lab')", "", "a  b"],
        ["jupyter", "nbconvert", "*.ipynb"],
        ["jupyter", "server", "list"],
        ["jupyter", "labextension", "list"],
        ["pytest", "jupyter-lab"],
    ],
)
def test_other_commands_run_unchanged(command: list[str], tmp_path: Path):
    assert start(tmp_path, command, f"{PRINT_ARGUMENTS}; touch jpserver-$$.json") == command[1:]


@pytest.mark.full
@pytest.mark.timeout(240)
def test_kernels_do_not_multiply_the_memory_of_a_server_whose_host_appends_templates(tmp_path: Path):
    pytest.importorskip("notebook")  # it reads jupyter_notebook_config.py
    kernel = {"argv": ["sleep", "200"], "display_name": "idle"}
    files = {
        ".jupyter/jupyter_notebook_config.py": f"c.ServerApp.extra_template_paths.append({str(tmp_path)!r})",
        "login.html": "The host's page",
        "bin/superlearner": "#!/bin/sh\n",
        ".local/share/jupyter/kernels/idle/kernel.json": json.dumps(kernel),
    }
    write_files(tmp_path, files)
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    url = f"http://127.0.0.1:{port}"
    env = {"HOME": str(tmp_path), "PATH": f"{tmp_path}/bin:{Path(sys.executable).parent}:/usr/bin:/bin"}
    flags = ["--ip=127.0.0.1", f"--port={port}", "--IdentityProvider.token=t", "--allow-root", "--no-browser"]
    with (tmp_path / "log").open("w") as log:
        server = psutil.Popen([BINDER / "start", *LAUNCHER, *flags], cwd=tmp_path, env=env, stderr=log)
    try:
        server.rlimit(psutil.RLIMIT_DATA, (2**30, 2**30))  # a failure would take all of the machine's memory
        wait_for_server(server, f"{url}/api/status?token=t", tmp_path / "log")
        assert list(tmp_path.glob(f".local/share/jupyter/runtime/jpserver-{server.pid}.json")), (
            "start waits for it"
        )
        before = server.memory_info().rss
        for number in range(12):
            session = {"path": f"{number}.ipynb", "type": "notebook", "kernel": {"name": "idle"}}
            urlopen(f"{url}/api/sessions?token=t", json.dumps(session).encode(), 120).close()
            assert server.memory_info().rss - before < 150e6
        with urlopen(f"{url}/login", timeout=60) as page:
            assert page.read() == b"The host's page"
    finally:
        for process in [*server.children(recursive=True), server]:
            with suppress(psutil.NoSuchProcess):
                process.kill()
        server.wait()


def test_the_link_to_the_dashboard_is_set_in_start_only():
    # Without Binder's prefix in the environment, filling in the link raises KeyError.
    pattern = "DASHBOARD__" + "LINK"
    listed = subprocess.run(
        ["git", "grep", "-l", pattern], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert set(listed.stdout.split()) <= {"binder/start"}


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.full
def test_a_lesson_that_kills_a_node_fits_into_the_memory():
    script = ROOT / "tests" / "benchmarks" / "learner.py"
    done = subprocess.run([sys.executable, str(script), "08"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert 100 < json.loads(done.stdout)["08"]["MB PSS"] < 1200


@pytest.mark.full
@pytest.mark.timeout(600)
def test_the_steps_of_binder_work_in_a_clean_environment(tmp_path: Path):
    """Install the pins, run postBuild in a copy of the tree, then start a command that inspects the result."""
    home, repository = tmp_path / "home", home_copy(tmp_path / "home")
    environment = tmp_path / "env"
    subprocess.run([sys.executable, "-m", "venv", str(environment)], check=True)
    env = {
        "PATH": f"{environment / 'bin'}:/usr/bin:/bin",
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "SUPERLEARNER_RUNTIME_DIR": os.environ["SUPERLEARNER_RUNTIME_DIR"],
        "JUPYTERHUB_SERVICE_PREFIX": "/user/somebody/",
    } | {
        name: value
        for name, value in os.environ.items()
        if name.startswith(("PIP_", "UV_", "SSL_CERT_")) or name.endswith("_proxy")
    }

    def do(*command: str, timeout: float = 400) -> str:
        done = subprocess.run(
            command, cwd=repository, env=env, capture_output=True, text=True, timeout=timeout, check=False
        )
        assert done.returncode == 0, f"{command}: {done.stdout[-2000:]}{done.stderr[-2000:]}"
        return done.stdout

    # Binder installs the pins with pip, which takes minutes. uv installs the same versions in seconds.
    do("python", "-m", "pip", "install", "-q", "uv")
    do("uv", "pip", "install", "-q", "--no-cache", "--python", "python", "-r", "binder/requirements.txt")
    do("binder/postBuild")
    do("python", "-m", "pip", "check")
    overrides = environment / "share/jupyter/lab/settings/overrides.d/superlearner.json"
    assert json.loads(overrides.read_text("utf-8"))
    # Run from another folder, so that the installed package is imported and not the source tree.
    where = (
        'import os; os.chdir("/")\n'
        "from superlearner.teaching.definition.course import course_folder; print(course_folder())"
    )
    installed = Path(do("python", "-c", where).strip())
    assert environment in installed.parents
    assert course(installed) == course(repository)
    look = (
        'import json, os, subprocess; from dask.distributed import Client; import superlearner as sl; os.chdir("/");'
        "cluster = sl.connect(); client = Client(cluster.address, security=cluster.security);"
        'print(json.dumps({"nodes": list(cluster.status().nodes), "link": client.dashboard_link}));'
        "client.close(); cluster.close()"
    )
    try:
        out = do("binder/start", "python", "-c", look, timeout=120)
        seen = json.loads(out.splitlines()[-1])
        assert len(seen["nodes"]) == 3
        assert seen["link"].startswith("/user/somebody/proxy/")
        assert seen["link"].endswith("/status")
    finally:
        subprocess.run(
            ["superlearner", "stop", "--delete"],
            cwd="/",
            env=env,
            capture_output=True,
            check=False,
            timeout=60,
        )


def course(folder: Path) -> set[Path]:
    """Return the files of the lessons and notebooks in `folder`."""
    found = (path for name in ("lessons", "notebooks") for path in (folder / name).rglob("*"))
    return {path.relative_to(folder) for path in found if path.is_file() and path.suffix != ".pyc"}


def home_copy(home: Path) -> Path:
    """Copy the files that git tracks, as Binder's clone would."""
    home.mkdir()
    listed = subprocess.run(
        ["git", "ls-files", "--cached", "--others", "--exclude-standard"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=True,
    )
    for name in listed.stdout.splitlines():
        source, target = ROOT / name, home / "repository" / name
        if source.exists():
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(source, target)
    return home / "repository"
