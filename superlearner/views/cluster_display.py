"""What a cluster, a sandbox or a recorded run shows as the last line of a notebook's cell."""

from typing import Any

from superlearner._util.install_command import install_command
from superlearner.errors import SuperlearnerError
from superlearner.views.display import kernel_shell


def displayed(subject: Any) -> dict[str, Any]:
    """Return the live dashboard with its static fallbacks; outside a notebook, only the ``repr``."""
    if kernel_shell() is None or getattr(subject, "asynchronous", False):
        return {"text/plain": repr(subject)}
    try:
        from superlearner.views.widgets import dashboard, sandbox_panel
    except ModuleNotFoundError as error:
        advice = f"The dashboard needs {error.name}: {install_command('lab')}"
        return {"text/plain": f"{subject!r}\n{advice}"}
    try:
        shown = sandbox_panel(subject) if hasattr(subject, "cluster") else dashboard(subject)
    except SuperlearnerError as error:  # for example, it is closed
        return {"text/plain": f"{subject!r}\n{error}"}
    bundle = shown._repr_mimebundle_()
    return bundle[0] if isinstance(bundle, tuple) else bundle or {}
