"""Sphinx configuration. Build the manual offline with ``sphinx-build -W docs build/manual``."""

import builtins
import dataclasses
import inspect
import pkgutil
import re
import tomllib
from pathlib import Path
from typing import Any

from docutils import nodes
from sphinx import addnodes
from sphinx.util.nodes import make_refnode

import superlearner
import superlearner.errors
import superlearner.otp
import superlearner.teaching
import superlearner.testing
import superlearner.views

project = "superlearner"
release = superlearner.__version__
extensions = ["myst_parser", "sphinx.ext.autodoc", "sphinx.ext.autosummary", "sphinx.ext.napoleon"]

templates_path = ["_templates"]
exclude_patterns = ["_templates"]
myst_heading_anchors = 4
default_role = "py:obj"
add_module_names = False
toc_object_entries_show_parents = "hide"
autodoc_member_order = "bysource"
autodoc_default_options = {
    "members": True,
    # Include what a class inherits, except from these.
    "inherited-members": (
        "object, BaseException, BaseModel, tuple, list, dict, str, int, float, Future, "
        "InterruptibleFuture, AnyWidget"
    ),
}
napoleon_google_docstring = False
napoleon_use_ivar = True

html_theme = "furo"
html_title = f"{project} {release}"
html_show_copyright = False

# autodoc lists a module with dir(), which omits the names that it imports on first use.
for package in (superlearner.teaching, superlearner.testing, superlearner.views):
    vars(package).update({name: getattr(package, name) for name in package.__all__})

# autodoc finds the comments of attributes through `__module__`, which the errors set to their public path.
for _, module in inspect.getmembers(superlearner.errors, inspect.ismodule):
    for name in re.findall(r"^class (\w+)", inspect.getsource(module), re.MULTILINE):
        getattr(module, name).__module__ = module.__name__


_MEMBERS = tomllib.loads((Path(__file__).parent / "api" / "members.toml").read_text("utf-8"))
#: Names that end the path of more than one object.
_AMBIGUOUS_NAMES = {*vars(builtins), "Operation", "Trace"}


def _members_of(cls: type) -> set[str]:
    """Return the names that the page of a class shows."""
    fields = [field.name for field in dataclasses.fields(cls)] if dataclasses.is_dataclass(cls) else []
    listed = (name for base in cls.__mro__ for name in _MEMBERS.get(base.__name__, ()))
    return {*fields, *getattr(cls, "_fields", ()), *getattr(cls, "model_fields", ()), *listed}


def _skip_member(app: Any, what: str, name: str, member: Any, skip: bool, options: Any) -> bool | None:
    """Omit unlisted members and the errors' helpers. Classes and re-exported OTP names have pages of their own."""
    if what == "class":
        cls = pkgutil.resolve_name(app.env.docname.removeprefix("api/classes/"))
        return name not in _members_of(cls) or None
    if what != "module":
        return None
    if isinstance(member, type) or app.env.docname == "api/errors":
        return True
    return (app.env.docname == "api/cluster" and name in superlearner.otp.__all__) or None


def _keep_colons(app: Any, what: str, name: str, member: Any, options: Any, lines: list[str]) -> None:
    """Give attributes an empty type, or napoleon takes the text before their first colon for one."""
    if what in {"attribute", "data", "property"} and lines and lines[0]:
        lines[0] = f": {lines[0]}"


def _link_exactly(app: Any, doctree: Any) -> None:
    """Stop Sphinx from guessing the target of an ambiguous name, as by linking ``bytes`` to an attribute ``bytes``."""
    for link in doctree.findall(addnodes.pending_xref):
        if link.get("reftarget") in _AMBIGUOUS_NAMES:
            link.attributes.pop("refspecific", None)


def _source_of(name: str) -> Path | None:
    """Return the file that defines a module, class or function; None for anything else."""
    try:
        return Path(inspect.getfile(inspect.unwrap(pkgutil.resolve_name(name))))
    except AttributeError, ImportError, TypeError:
        return None


def _link_to_entries(app: Any, doctree: Any, docname: str) -> None:
    """Point a link from a name to its source file, which suits a clone, at the name's entry in the API reference."""
    entries = app.env.get_domain("py").objects
    for link in list(doctree.findall(addnodes.download_reference)):
        code = link.next_node(nodes.literal)
        if not code:
            continue
        name = "." + code.astext().removeprefix("sl.").removesuffix("()")
        # Ignore case, because an instance, such as `cluster`, stands for its class. But prefer an exact match:
        # `Dashboard` is the class, and `dashboard` the function.
        candidates = [path for path in entries if f".{path}".lower().endswith(name.lower())]
        candidates.sort(key=lambda path: (not path.endswith(name), len(path)))
        for path in candidates:
            source = _source_of(path)
            if source and source.match(link["reftarget"].lstrip("./")):
                entry = entries[path]
                link.replace_self(
                    make_refnode(app.builder, docname, entry.docname, entry.node_id, link.children)
                )
                break


def setup(app: Any) -> None:
    """Register the hooks with Sphinx."""
    app.connect("autodoc-skip-member", _skip_member)
    app.connect("autodoc-process-docstring", _keep_colons, priority=400)  # before napoleon
    app.connect("doctree-read", _link_exactly)
    app.connect("doctree-resolved", _link_to_entries)
