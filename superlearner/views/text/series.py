"""The metrics of nodes and sandboxes as text sparklines and as CSV.

>>> samples = {"alpha": [{"at": 10.0, "cpu": 0.0, "memory": 2**26}, {"at": 12.0, "cpu": 50.0, "memory": 2**26}]}
>>> shown = series(samples, real=True)
>>> print(shown.text())
The last 2.0 s (real)
       metric          now
alpha  CPU         ▁█  50 %
alpha  memory      ▁▁  64.0 MiB
alpha  network         –
alpha  loop delay      –
>>> print(shown.csv())
at,kind,name,cpu,memory,network,delay,calls,latency,utc
10.0,node,alpha,0.0,67108864,,,,,1970-01-01T00:00:10.000Z
12.0,node,alpha,50.0,67108864,,,,,1970-01-01T00:00:12.000Z
<BLANKLINE>
"""

import csv
import io
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.views.text import numbers as fmt
from superlearner.views.text.status_marks import origin

_BLOCKS = "▁▂▃▄▅▆▇█"
#: The number of samples in a sparkline.
_WIDTH = 24
_COLUMNS = ("cpu", "memory", "network", "delay", "calls", "latency")
Write = Callable[[float | None], str]
#: The label, sample key and formatter of each metric.
_NODES: tuple[tuple[str, str, Write], ...] = (
    ("CPU", "cpu", fmt.percent),
    ("memory", "memory", fmt.size),
    ("network", "network", fmt.rate),
    ("loop delay", "delay", fmt.seconds),
)
_SANDBOXES: tuple[tuple[str, str, Write], ...] = (
    ("calls", "calls", lambda value: fmt.UNKNOWN if value is None else f"{value:.0f}/s"),
    ("latency", "latency", fmt.seconds),
)
Samples = Sequence[Mapping[str, Any]]


@immutable
class SeriesView:
    """The samples of all nodes, as ``cluster.metrics()`` returns them."""

    real: bool
    metrics: Mapping[str, Samples]
    note: str = ""

    def text(self) -> str:
        """Return each series as a text sparkline, with its latest value."""
        times = [sample["at"] for samples in self.metrics.values() for sample in samples]
        if not times:
            return f"No samples yet ({origin(self.real)})" + (f"\n{self.note}" if self.note else "")
        rows = [
            (name, title, bars(values), write(values[-1]))
            for kind, name, samples in self._subjects()
            for title, key, write in (_NODES if kind == "node" else _SANDBOXES)
            for values in [[sample.get(key) for sample in samples]]
        ]
        heading = f"The last {fmt.seconds(max(times) - min(times))} ({origin(self.real)})"
        return "\n".join(filter(None, (heading, self.note, fmt.table(("", "metric", "", "now"), rows))))

    def csv(self) -> str:
        """Return all samples as CSV, with the units of ``cluster.metrics()``; missing values are empty."""
        written = io.StringIO()
        rows = csv.writer(written, lineterminator="\n")
        rows.writerow(("at", "kind", "name", *_COLUMNS, "utc"))
        for kind, name, samples in self._subjects():
            rows.writerows(
                (one["at"], kind, name, *map(one.get, _COLUMNS), fmt.utc(one["at"])) for one in samples
            )
        return written.getvalue()

    def _subjects(self) -> Iterator[tuple[str, str, Samples]]:
        """Yield the nodes, then the sandboxes, each with its samples, oldest first."""
        sandboxes: dict[str, list[Mapping[str, Any]]] = {}
        for node, samples in sorted(self.metrics.items()):
            if samples:
                yield "node", node, samples
            for sample in samples:
                for id, values in sample.get("sandboxes", {}).items():
                    sandboxes.setdefault(id, []).append({"at": sample["at"], **values})
        for id, found in sorted(sandboxes.items()):
            yield "sandbox", id, sorted(found, key=lambda one: float(one["at"]))


def series(metrics: Mapping[str, Samples], *, real: bool, note: str = "") -> SeriesView:
    """Return a view of ``cluster.metrics()``, or of a recorded run's metrics.

    Parameters
    ----------
    metrics
        The samples of each node, oldest first.
    real
        Whether the samples are real or simulated. Required, because every view is labelled with it.
    note
        A caveat to show with the view.
    """
    return SeriesView(real, metrics, note)


def bars(values: Sequence[float | None]) -> str:
    """Draw the newest values as bars between the least and the greatest of them; a gap is a space.

    >>> bars([0.0, 5.0, None, 10.0]), bars([3.0, 3.0])
    ('▁▅ █', '▁▁')
    """
    shown = values[-_WIDTH:]
    known = [value for value in shown if value is not None]
    least = min(known, default=0.0)
    span = max(known, default=0.0) - min(known, default=0.0)

    def block(value: float | None) -> str:
        if value is None:
            return " "
        if not span:
            return _BLOCKS[0]
        return _BLOCKS[round((len(_BLOCKS) - 1) * (value - least) / span)]

    return "".join(map(block, shown))
