"""The live widgets. They need the ``lab`` extra."""

from superlearner.views.widgets.stage import (
    Dashboard,
    SandboxPanel,
    StageWidget,
    dashboard,
    sandbox_panel,
    watch,
)

__all__ = ["Dashboard", "SandboxPanel", "StageWidget", "dashboard", "sandbox_panel", "watch"]
