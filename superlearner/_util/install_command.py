"""Build an install command that matches how this package was installed.

Imports are lazy because every CLI command loads this module.
"""

import json
import sys
from typing import Any


def install_command(extra: str = "") -> str:
    """Return the command that reinstalls this package from the same source, with an extra such as ``lab``."""
    from superlearner._util.os_compat import shell

    return f"{shell.program(sys.executable)} -m pip install {requirement(extra, _origin())}"


def requirement(extra: str, origin: dict[str, Any]) -> str:
    """Return the pip requirement for `origin`, the PEP 610 record of the installation source.

    >>> requirement("lab", {}), requirement("", {})
    ('"superlearner[lab]"', 'superlearner')
    >>> requirement("lab", {"url": "file:///home/ann/shop", "dir_info": {"editable": True}})
    '-e "...home...ann...shop[lab]"'
    >>> requirement("lab", {"url": "file:///srv/shop", "vcs_info": {"vcs": "git", "requested_revision": "main"}})
    '"superlearner[lab] @ git+file:///srv/shop@main"'
    """
    from urllib.parse import urlsplit
    from urllib.request import url2pathname

    with_extra = f"[{extra}]" if extra else ""
    if "dir_info" in origin:
        path = url2pathname(urlsplit(origin["url"]).path)
        return f'{"-e " if origin["dir_info"].get("editable") else ""}"{path}{with_extra}"'
    if "vcs_info" in origin:
        vcs = origin["vcs_info"]
        revision = f"@{vcs['requested_revision']}" if "requested_revision" in vcs else ""
        return f'"superlearner{with_extra} @ {vcs["vcs"]}+{origin["url"]}{revision}"'
    if "url" in origin:
        return f'"superlearner{with_extra} @ {origin["url"]}"'
    return f'"superlearner{with_extra}"' if extra else "superlearner"


def _origin() -> dict[str, Any]:
    from importlib.metadata import PackageNotFoundError, distribution

    try:
        return json.loads(distribution("superlearner").read_text("direct_url.json") or "{}")  # type: ignore[no-any-return]
    except PackageNotFoundError, ValueError:
        return {}
