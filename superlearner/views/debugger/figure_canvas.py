"""The shapes of a figure, as SVG that needs no style sheet and no particular font."""

import re
from html import escape

from superlearner.views.debugger.colours import TONES

INK = "#1c2733"
SOFT = "#55626f"
LINE = "#d5dce3"
BLUE = "#1565c0"
RED = "#c62828"
#: The debugger's light palette, by `palette_index`.
TONE_COLOURS = (SOFT, *TONES)
#: What replaces the background and the main colours in a dark theme.
_DARK = {"#fff": "#1e1e1e", INK: "#e8eaed", SOFT: "#aab4be", LINE: "#4a525a", BLUE: "#7ab8f5", RED: "#ff8a80"}
FONT_SIZE = 13
DASHES = "4 3"
#: A generous average width of a character, in pixels.
_CHARACTER = 8
_MARGIN = 14
#: The characters that XML cannot hold, even if they are escaped.
_FORBIDDEN = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")


def _xml(text: str) -> str:
    return escape(_FORBIDDEN.sub("\N{REPLACEMENT CHARACTER}", text))


def _dark_style() -> str:
    """Return the style sheet for a dark theme. An image gets the ``color-scheme`` of the element that shows it."""
    rules = (
        f'[{part}="{light}"]{{{part}:{dark}}}' for light, dark in _DARK.items() for part in ("fill", "stroke")
    )
    return f"<style>@media (prefers-color-scheme: dark){{{''.join(rules)}}}</style>"


def text_width(*texts: str) -> int:
    """Return how much room the longest of some texts needs."""
    return _CHARACTER * max(map(len, texts), default=0)


class Canvas:
    """Collects shapes. It does not measure them: the caller sets its size with `reach`."""

    def __init__(self) -> None:
        self.width = 0.0
        self.height = 0.0
        self._shapes: list[str] = []

    @property
    def size(self) -> tuple[int, int]:
        """The width and the height of the file, with its margins."""
        return round(self.width) + 2 * _MARGIN, round(self.height) + 2 * _MARGIN

    def reach(self, x: float, y: float) -> None:
        """Grow to include a point."""
        self.width = max(self.width, x)
        self.height = max(self.height, y)

    def shape(self, tag: str, content: str = "", **attributes: float | str | None) -> None:
        """Add an element. In an attribute's name an underscore stands for a hyphen, and None omits it."""
        written = "".join(
            f' {name.replace("_", "-")}="{value if isinstance(value, str) else format(value, "g")}"'
            for name, value in attributes.items()
            if value is not None
        )
        self._shapes.append(f"<{tag}{written}>{_xml(content)}</{tag}>")

    def text(
        self, x: float, y: float, text: str, colour: str = INK, *, anchor: str = "middle", bold: bool = False
    ) -> None:
        """Write a line whose baseline is at `y`."""
        if text:
            weight = "bold" if bold else None
            self.shape("text", text, x=x, y=y, fill=colour, text_anchor=anchor, font_weight=weight)

    def svg(self, title: str, description: str, *, follows_theme: bool = False) -> str:
        """Return the file. Its background is opaque, so that it is legible in any theme, even without following it."""
        width, height = self.size
        lines = [
            (
                f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
                f'viewBox="0 0 {width} {height}" role="img" font-family="sans-serif" font-size="{FONT_SIZE}">'
            ),
            f"<title>{_xml(title)}</title>",
            f"<desc>{_xml(description)}</desc>",
            *([_dark_style()] if follows_theme else []),
            f'<rect x="0.5" y="0.5" width="{width - 1}" height="{height - 1}" rx="8" fill="#fff" stroke="{LINE}"/>',
            f'<g transform="translate({_MARGIN} {_MARGIN})">',
            *self._shapes,
            "</g></svg>",
        ]
        return "\n".join(lines) + "\n"
