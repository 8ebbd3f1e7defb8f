"""An SSH server on loopback, and an account to log in to."""

import getpass
import os
import shutil
import subprocess
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil

#: Debian's sshd wants this folder, and its package makes it only when it starts a server of its own.
SSHD = shutil.which("sshd", path="/usr/sbin") if Path("/run/sshd").is_dir() else None


@contextmanager
def ssh_server(folder, port, user=None):
    """Run an SSH server on this machine that accepts one new key; yield the client's options."""
    for name in ("host", "user"):
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / name], check=True)
    (folder / "config").write_text(
        f"ListenAddress 127.0.0.1:{port}\nHostKey {folder}/host\nAuthorizedKeysFile {folder}/user.pub\n"
        "StrictModes no\nUsePAM no\nPasswordAuthentication no\nPidFile none\n"
    )
    command = [SSHD, "-D", "-e", "-f", folder / "config"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as server:
        try:
            assert "listening" in server.stderr.readline()
            yield {
                "port": port,
                "username": user or getpass.getuser(),
                "client_keys": [str(folder / "user")],
                "known_hosts": None,
            }
        finally:
            server.terminate()


@contextmanager
def unprivileged_account():
    """Create a user without a password; yield its name and its home."""
    name = f"sl-ssh-{os.getpid()}"
    with tempfile.TemporaryDirectory(dir="/tmp") as home:
        # The password "*" matches nothing, but unlike the default does not lock the account.
        subprocess.run(
            ["useradd", "--no-create-home", "--home-dir", home, "--password", "*", name], check=True
        )
        try:
            shutil.chown(home, name)
            yield name, Path(home)
        finally:
            left = [one for one in psutil.process_iter(["username"]) if one.info["username"] == name]
            for process in psutil.wait_procs(left, timeout=10)[1]:
                with suppress(psutil.NoSuchProcess):
                    process.kill()
            subprocess.run(["userdel", "--force", name], check=True)
