"""Addresses that change with a file's content, so that a browser never reuses an outdated copy."""

import hashlib

from superlearner._util.assets import asset


def digest(content: bytes) -> str:
    """Return a short hash, of the form that the site's service worker recognises in an address."""
    return hashlib.sha256(content).hexdigest()[:12]


def asset_url(name: str) -> str:
    """Return the address of one of the pages' scripts or style sheets, relative to the site's root.

    The hash is in the query, so a cached page still finds its files after the site has been published again.
    """
    return f"static/superlearner/{name}?v={digest(asset(name).encode())}"
