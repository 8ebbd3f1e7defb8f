"""Simulates a browser's Python by removing the features that it lacks."""

#: Modules that cannot be installed in a browser, or are slow to load there.
MISSING = ("dask", "distributed", "jupytext", "psutil", "resource", "tornado")


def without(*modules: str) -> str:
    """Return a program that disables these modules, threads and file locks in its interpreter."""
    return f"""
import sys, threading
sys.modules.update(dict.fromkeys({modules!r}))
if sys.platform != "win32":
    import fcntl
    del fcntl.flock
def start(thread):
    raise RuntimeError(f"{{thread}} was started")
threading.Thread.start = start
"""
