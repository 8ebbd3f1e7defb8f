"""Repairs the invisible characters that YAML gets from a web page or a word processor."""


def with_plain_spaces(text: str) -> str:
    r"""Replace non-breaking spaces, and the tabs that do not indent a line. YAML allows those, but PyYAML does not.

    >>> with_plain_spaces("\xa0\xa0minutes:\t30")
    '  minutes: 30'
    """
    lines = text.replace("\N{NO-BREAK SPACE}", " ").split("\n")
    return "\n".join(map(_without_inner_tabs, lines))


def _without_inner_tabs(line: str) -> str:
    text = line.lstrip()
    return line.removesuffix(text) + text.replace("\t", " ") if text else ""
