"""Sphinx configuration. Build the manual offline with ``sphinx-build -W docs build/manual``."""

from typing import Any

import superlearner

project = "superlearner"
release = superlearner.__version__
extensions = ["myst_parser", "sphinx.ext.autodoc", "sphinx.ext.napoleon"]

myst_heading_anchors = 4
default_role = "py:obj"
add_module_names = False
toc_object_entries_show_parents = "hide"
autodoc_member_order = "bysource"
autodoc_default_options = {
    "members": True,
    # Include what a class inherits from our own base classes, but not from these.
    "inherited-members": "object, BaseException, BaseModel, tuple, dict, str, int, Future",
}
napoleon_google_docstring = False
napoleon_use_ivar = True

html_theme = "furo"
html_title = f"{project} {release}"
html_show_copyright = False


def _skip_reexports(app: Any, what: str, name: str, member: Any, skip: bool, options: Any) -> bool | None:
    """Document errors and OTP names on their own pages, although the top-level package re-exports some."""
    on_first_page = what == "module" and app.env.docname == "api/cluster"
    module = getattr(member, "__module__", None) or ""
    return (on_first_page and module.startswith(("superlearner.errors", "superlearner.otp"))) or None


def setup(app: Any) -> None:
    """Register the hook with Sphinx."""
    app.connect("autodoc-skip-member", _skip_reexports)
