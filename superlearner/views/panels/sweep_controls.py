"""The controls of a sweep: the widgets that ``ipywidgets.interact`` would create."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from itertools import product
from numbers import Real
from typing import Any

import ipywidgets
import traitlets

from superlearner._util.signatures import signature_of
from superlearner.errors import InvalidSpec, did_you_mean
from superlearner.views.live.base import close_widget
from superlearner.views.panels.sweep_point import CLUSTER_PARAMETERS, DURATIONS, accepts, takes_cluster

#: "Run all" measures every position of a slider that has at most this many; otherwise `_SAMPLES` of them.
_MAX_POSITIONS = 12
_SAMPLES = 8
_EMPTY = inspect.Parameter.empty


class SweepControls:
    """The controls for a function's parameters; the arguments are those of `superlearner.views.sweep`."""

    def __init__(self, run: Callable[..., Any], given: Mapping[str, Any], labels: Mapping[str, str]) -> None:
        #: The widget of each parameter that is not fixed.
        self.widgets: dict[str, Any] = {}
        self._labels = labels
        self._fixed: dict[str, Any] = {}
        self._compared: Mapping[str, Sequence[Any]] = {}
        with ExitStack() as undo:
            for name, (abbreviation, default) in _abbreviations(run, given).items():
                if isinstance(abbreviation, ipywidgets.fixed):
                    self._fixed[name] = abbreviation.value
                    continue
                self.widgets[name] = widget = _widget(name, abbreviation, default)
                if widget is not abbreviation:
                    undo.callback(close_widget, widget)
                unit = " (s)" if name in DURATIONS else ""
                widget.description = labels.get(name) or widget.description or name + unit
                widget.style.description_width = "initial"
            undo.pop_all()
        if not self.widgets:
            raise InvalidSpec(
                "There is nothing to vary, so no panel was opened. Add a range: lease=(0.5, 8)."
            )
        #: The parameter on the x axis.
        self.x = next(iter(self.widgets))

    def values(self, /, **changes: Any) -> dict[str, Any]:
        """Return the value of every parameter, with `changes` applied."""
        for name in changes.keys() - self.widgets.keys():
            raise InvalidSpec(
                f"This sweep has no control {name!r}; nothing was measured. It has: {', '.join(self.widgets)}."
            )
        values = {name: widget.get_interact_value() for name, widget in self.widgets.items()} | changes
        return {name: _rounded(value) for name, value in values.items()} | self._fixed

    def move_to(self, parameters: Mapping[str, Any]) -> None:
        """Set the controls to a point's parameters, as far as they offer those values."""
        for name, widget in self.widgets.items():
            options = _options(widget)
            if not options:
                widget.value = parameters[name]
            for _, option in options:
                if same(option, parameters[name]):
                    widget.value = option

    def curve(self) -> list[dict[str, Any]]:
        """Return the parameters of the points along the first control."""
        return [self.values(**{self.x: value}) for value in _positions(self.widgets[self.x])]

    def compare(self, values: Mapping[str, Sequence[Any]]) -> None:
        """Choose the values of other controls that get a curve each."""
        self.values(**values)  # refuses unknown names
        for name, options in values.items():
            if name == self.x:
                raise InvalidSpec(f"{name} is the x axis; nothing was changed. Compare another control.")
            if not isinstance(options, list | tuple | range) or not options:
                raise InvalidSpec(f"{name}={options!r} is not a list of values; nothing was changed.")
        self._compared = values

    def curves(self) -> list[dict[str, Any]]:
        """Return the parameters of the points that "Run all" measures: the current curve, and those to compare."""
        others = [dict(zip(self._compared, one, strict=True)) for one in product(*self._compared.values())]
        points = (point | changes for changes in ({}, *others) for point in self.curve())
        return list({self.key(point): point for point in points}.values())

    def key(self, parameters: Mapping[str, Any]) -> str:
        """Return a string that identifies a combination of values."""
        return repr([self.label(name, parameters[name], digits=12) for name in self.widgets])

    def label(self, name: str, value: Any, digits: int = 6) -> str:
        """Return a value as its control shows it."""
        for label, option in _options(self.widgets[name]):
            if same(option, value):
                return label
        return f"{value:.{digits}g}" if isinstance(value, float) else str(value)

    def describe(self, parameters: Mapping[str, Any]) -> str:
        """Return values as text, such as ``lease=2, nodes=3``. A parameter with a label is called by that."""
        equals = " = " if self._labels else "="  # a label may have spaces
        return ", ".join(
            f"{self._labels.get(name, name)}{equals}{self.label(name, parameters[name])}"
            for name in self.widgets
            if name in parameters
        )


def same(option: Any, value: Any) -> bool:
    """Return whether a parameter's value came from an option."""
    return option is value or (_rounded(option) == value) is True


def is_number(value: Any) -> bool:
    """Return whether a value belongs on a numeric axis."""
    return isinstance(value, Real) and not isinstance(value, bool)


def _abbreviations(run: Callable[..., Any], given: Mapping[str, Any]) -> dict[str, tuple[Any, Any]]:
    """Return each parameter's widget abbreviation and initial value, the given ones first."""
    if not callable(run):
        raise InvalidSpec(
            f"{run!r} is not a function; no panel was opened. Write sweep(run, lease=(0.5, 8))."
        )
    if "cluster" in given:
        raise InvalidSpec("Each point gets a cluster of its own; no panel was opened. Remove cluster=.")
    if inspect.iscoroutinefunction(run) and not takes_cluster(run):
        raise InvalidSpec(
            "An async function runs on its cluster's event loop; no panel was opened. Add a parameter named cluster."
        )
    defaults = {
        name: p.default
        for name, p in signature_of(run).parameters.items()
        if name != "cluster" and p.kind not in {p.VAR_KEYWORD, p.VAR_POSITIONAL}
    }
    implicit = CLUSTER_PARAMETERS if takes_cluster(run) else ()
    for name in given:
        if name not in implicit and not accepts(run, name):
            advice = did_you_mean(name, [*defaults, *implicit]) or "Add it to the function."
            raise InvalidSpec(f"The function has no parameter {name!r}; no panel was opened. {advice}")
    found = {name: (value, defaults.pop(name, _EMPTY)) for name, value in given.items()}
    for name, default in defaults.items():
        if default is _EMPTY:
            raise InvalidSpec(
                f"The parameter {name!r} has no values; no panel was opened. Add {name}=(min, max)."
            )
        has_widget = isinstance(
            default, Real | str | tuple | list | ipywidgets.ValueWidget | ipywidgets.fixed
        )
        found[name] = (default if has_widget else ipywidgets.fixed(default), _EMPTY)
    return found


def _widget(name: str, abbreviation: Any, default: Any) -> Any:
    try:
        empty = isinstance(abbreviation, list | dict | range) and not abbreviation
        widget = None if empty else ipywidgets.interactive.widget_from_abbrev(abbreviation, default)
    except ValueError, TypeError, traitlets.TraitError:
        widget = None
    if widget is None:
        raise InvalidSpec(
            f"{name}={abbreviation!r} does not describe a control; no panel was opened. "
            "Write (min, max), (min, max, step), a list of options, a widget, or ipywidgets.fixed(value)."
        )
    if widget.has_trait("continuous_update"):
        widget.continuous_update = False
    if isinstance(widget, ipywidgets.FloatSlider) and widget is not abbreviation:
        has_step = isinstance(abbreviation, tuple) and len(abbreviation) == 3
        while not has_step and 0 < widget.max - widget.min < 5 * widget.step:
            widget.step = _rounded(widget.step / 10)  # the default is 0.1, however small the range
        if widget.step < 0.01:
            widget.readout_format = ".3g"
    return widget


def _options(widget: Any) -> list[tuple[str, Any]]:
    """Return the labels and values of a selection widget; none for other widgets."""
    options = getattr(widget, "options", ())
    items = list(options.items() if isinstance(options, Mapping) else options)
    paired = all(isinstance(item, list | tuple) and len(item) == 2 for item in items)
    return [(str(item[0]), item[1]) if paired else (str(item), item) for item in items]


def _positions(widget: Any) -> list[Any]:
    if options := _options(widget):
        return [value for _, value in options]
    if isinstance(widget.value, bool):
        return [False, True]
    if not (is_number(widget.value) and hasattr(widget, "max")):
        return [widget.value]
    step = widget.step or (widget.max - widget.min) / (_SAMPLES - 1) or 1
    last = int(_rounded((widget.max - widget.min) / step))
    spread = [round(last * i / (_SAMPLES - 1)) for i in range(_SAMPLES)]
    values = [widget.min + i * step for i in (range(last + 1) if last < _MAX_POSITIONS else spread)]
    return (
        [widget.base**value for value in values] if isinstance(widget, ipywidgets.FloatLogSlider) else values
    )


def _rounded(value: Any) -> Any:
    """Remove the rounding error of a slider's arithmetic, as in 0.1 + 0.2."""
    return float(f"{value:.12g}") if isinstance(value, float) else value
