"""Curves on logarithmic scales as a plain SVG picture, readable on light and dark pages."""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from html import escape

#: The size of one panel, and how much of it is kept for its title and its labels.
WIDTH, HEIGHT = 300, 170
LEFT, RIGHT, TOP, BOTTOM = 46, 18, 32, 26
#: The height of a heading.
HEADING = 32
COLUMNS = 3
STYLE = """
text { font: 11px system-ui, sans-serif; fill: #4b5563 }
.title { font-size: 12.5px; font-weight: 600; fill: #1f2430 }
.page { fill: #ffffff } .grid { stroke: #e3e6ea } .linear { stroke: #8b93a0; stroke-dasharray: 4 4 }
.curve { stroke: #1f6feb; stroke-width: 2 } .point { fill: #1f6feb }
@media (prefers-color-scheme: dark) {
  text { fill: #a9b1bd } .title { fill: #e6e9ee } .page { fill: #14171c }
  .grid { stroke: #2b3038 } .linear { stroke: #7c8593 } .curve { stroke: #6cb0ff } .point { fill: #6cb0ff }
}
"""


@dataclass(frozen=True)
class Panel:
    """One curve, with a dashed line from its first point that shows linear growth."""

    title: str
    points: Mapping[int, float]

    def svg(self) -> Iterator[str]:
        """Yield its parts."""
        sizes = sorted(self.points)
        linear = self.points[sizes[0]] * sizes[-1] / sizes[0]
        x = _Scale(sizes[0], sizes[-1], LEFT, WIDTH - RIGHT)
        y = _Scale(min(self.points.values()), max(linear, *self.points.values()), HEIGHT - BOTTOM, TOP)
        yield f'<text class="title" x="{LEFT}" y="20">{escape(self.title)}</text>'
        for value in y.ticks():
            yield f'<path class="grid" d="M{LEFT} {y.at(value):.1f}H{WIDTH - RIGHT}"/>'
            yield f'<text x="{LEFT - 6}" y="{y.at(value) + 4:.1f}" text-anchor="end">{value:,g}</text>'
        for size in sizes:
            yield f'<text x="{x.at(size):.1f}" y="{HEIGHT - 8}" text-anchor="middle">{size:,}</text>'
        ends = [(sizes[0], self.points[sizes[0]]), (sizes[-1], linear)]
        for name, line in (("linear", ends), ("curve", sorted(self.points.items()))):
            path = "L".join(f"{x.at(size):.1f} {y.at(value):.1f}" for size, value in line)
            yield f'<path class="{name}" fill="none" d="M{path}"/>'
        for size, value in self.points.items():
            yield f'<circle class="point" cx="{x.at(size):.1f}" cy="{y.at(value):.1f}" r="3"/>'


class _Scale:
    """A logarithmic scale from `low` to `high`, drawn from `begin` to `end`."""

    def __init__(self, low: float, high: float, begin: float, end: float) -> None:
        self._low, self._high = low, high
        self._begin, self._length = begin, end - begin

    def at(self, value: float) -> float:
        """Return where a value is drawn."""
        return self._begin + self._length * math.log(value / self._low) / math.log(self._high / self._low)

    def ticks(self) -> list[float]:
        """Return the powers of ten on the scale; where there are few, twice and five times these, too."""
        powers = range(math.floor(math.log10(self._low)), math.ceil(math.log10(self._high)) + 1)
        for steps in ((1,), (1, 2, 5)):
            found = [step * 10.0**power for power in powers for step in steps]
            found = [value for value in found if self._low <= value <= self._high]
            if len(found) > 1:
                break
        return found


def drawn(title: str, curves: Mapping[str, Sequence[Panel]]) -> str:
    """Return the panels below their headings as one picture."""
    parts, y = [f'<text class="title" x="{LEFT}" y="26">{escape(title)}</text>'], HEADING
    for heading, panels in curves.items():
        parts.append(f'<text x="{LEFT}" y="{y + 24}">{escape(heading)}</text>')
        y += HEADING
        for n, panel in enumerate(panels):
            place = f"{n % COLUMNS * WIDTH} {y + n // COLUMNS * HEIGHT}"
            parts.append(f'<g transform="translate({place})">{"".join(panel.svg())}</g>')
        y += math.ceil(len(panels) / COLUMNS) * HEIGHT
    width = COLUMNS * WIDTH
    return "\n".join(
        [
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {y}" role="img">',
            f"<title>{escape(title)}</title><style>{STYLE}</style>",
            f'<rect class="page" width="{width}" height="{y}" rx="8"/>',
            *parts,
            "</svg>\n",
        ]
    )
