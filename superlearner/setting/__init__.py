"""Settings in Dask's configuration system: defaults in ``superlearner.yaml``, a schema, and one reader.

Never read from ``core``: decisions get their settings as arguments. Where Dask is not installed, the defaults apply.

Dask is imported when the first setting is read: a program that starts a cluster does that first.
"""

import re
import sys
import warnings
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache
from pathlib import Path
from typing import Any

from superlearner._util.durations import as_seconds, in_seconds
from superlearner.errors import InvalidSpec, did_you_mean
from superlearner.setting import schema as schemas

_MISSING = object()
#: The registry of the warnings that were already issued.
_warned: dict[str | tuple[str, type[Warning], int], int] = {}
#: Settings in seconds, which may be written as Dask's durations, such as ``5s`` or ``200 ms``.
_DURATIONS = frozenset(
    {
        *("start-timeout", "connect-timeout", "call-timeout", "move-timeout", "lease", "store-lease"),
        *("request-ids.age", "request-ids.digest-age", "telemetry.interval"),
        *("alerts.interval", "alerts.resource-wait", "alerts.flapping-window"),
    }
)


#: A message for each section that was set to a plain value; Dask replaces such a value with the defaults.
_no_sections: list[str] = []
#: The values given to `overridden`, by key.
_overrides: ContextVar[Mapping[str, Any]] = ContextVar("settings")


@cache
def _defaults() -> dict[str, Any]:
    return _read("superlearner.yaml")


@cache
def _schema() -> dict[str, Any]:
    return dict(_read("superlearner-schema.yaml")["properties"]["superlearner"])


def _read(name: str) -> dict[str, Any]:
    import yaml

    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # the C loader is ten times as fast
    text = (Path(__file__).parent / name).read_text(encoding="utf-8")
    return dict(yaml.load(text, loader))  # noqa: S506 - both are safe


def malformed_file(error: ValueError) -> InvalidSpec | None:
    """If `error` is Dask's about a malformed configuration file, return a clearer one; otherwise None."""
    found = re.match(
        r"A dask config file at '(.+?)' is malformed\W*(?:original error message)?\W*(.+)",
        str(error),
        re.DOTALL,
    )
    if found is None:
        return None
    path = found[1].replace("\\\\", "\\")  # Dask shows its repr
    why = " ".join(found[2].split())
    return InvalidSpec(
        f"The settings file {path} cannot be read; nothing was done: {why}. Correct or delete it."
    )


@cache
def _dask_config() -> Any:
    """Return `dask.config` with our defaults registered; None if Dask is not installed."""
    try:
        import dask.config
    except ModuleNotFoundError:  # as in a browser
        return None
    except ValueError as error:
        raise (malformed_file(error) or error) from None
    _no_sections.extend(_values_for_sections(dask.config.config, _defaults()))
    dask.config.update_defaults(_defaults())
    return dask.config


def _values_for_sections(
    own: Mapping[str, Any], defaults: Mapping[str, Any], prefix: str = ""
) -> Iterator[str]:
    for name, section in defaults.items():
        value = own.get(name, own.get(name.replace("-", "_")))  # as in Dask, both are one name
        if isinstance(section, Mapping) and value is not None:  # None: all of its lines are comments
            yield from schemas.wrong(value, {"type": "object"}, f"{prefix}{name}")
            if isinstance(value, Mapping):
                yield from _values_for_sections(value, section, f"{prefix}{name}.")


def is_loaded() -> bool:
    """Return whether this process has read settings, and so may have changed some.

    If not, another process of the same user and environment reads the same.
    """
    return "dask.config" in sys.modules


if is_loaded():
    _dask_config()


def default(key: str) -> Any:
    """Return the default of the setting ``superlearner.<key>``."""
    value = _defaults()["superlearner"]
    for part in key.split("."):
        value = value[part]
    return value


def get(key: str) -> Any:
    """Return the setting ``superlearner.<key>``, such as ``get("telemetry.interval")``."""
    dask_config = _dask_config()
    value = _overrides.get({}).get(key, _MISSING)
    if value is _MISSING and dask_config is not None:
        value = dask_config.get(f"superlearner.{key}", _MISSING)
    if value is _MISSING:
        # Also after a `with dask.config.set(...)` around the import of this module, whose exit removes the defaults.
        value = default(key)
    return _seconds(key, value) if key in _DURATIONS else value


@contextmanager
def overridden(values: Mapping[str, Any]) -> Iterator[None]:
    """Change settings for the block and the clusters it starts; unlike ``dask.config.set``, not for other threads.

    >>> with overridden({"lease": "500ms"}):
    ...     get("lease")
    0.5

    Raises
    ------
    InvalidSpec
        A value is not valid for its setting.
    """
    _dask_config()  # see `is_loaded`
    refuse_wrong(schemas.wrong(_in_seconds(_nested(values)), _schema(), "superlearner"))
    token = _overrides.set({**_overrides.get({}), **values})
    try:
        yield
    finally:
        _overrides.reset(token)


def _nested(values: Mapping[str, Any]) -> dict[str, Any]:
    """Turn dotted keys into sections."""
    settings: dict[str, Any] = {}
    for key, value in values.items():
        *path, name = key.split(".")
        section = settings
        for part in path:
            section = section.setdefault(part, {})
        section[name] = value
    return settings


def _seconds(key: str, value: Any) -> Any:
    if not isinstance(value, str):
        return as_seconds(value)  # the schema reports a value of the wrong type
    try:
        return in_seconds(value, key)
    except InvalidSpec:
        raise InvalidSpec(
            f"The setting superlearner.{key} is {value!r}, which is not a valid duration. Use seconds, or a string "
            "such as '5s'."
        ) from None


def everything() -> dict[str, Any]:
    """Return all settings, for another process; warn about unknown ones, and raise `InvalidSpec` for invalid ones."""
    settings, unknown, wrong = judged()
    warn_unknown(unknown)
    refuse_wrong(wrong)
    return settings


def judged() -> tuple[dict[str, Any], list[str], list[str]]:
    """Return all settings, the names of those that do not exist, and a sentence for each wrong value."""
    dask_config = _dask_config()
    own = dask_config.get("superlearner", None) or {}  # None: all of its lines are comments
    schema = _schema()
    if not isinstance(own, Mapping):
        return {}, [], list(schemas.wrong(own, schema, "superlearner"))
    settings = dict(dask_config.merge(_defaults()["superlearner"], own, _nested(_overrides.get({}))))
    unknown = list(schemas.unknown(settings, schema, "superlearner"))
    try:
        settings = _in_seconds(settings)
        wrong = list(schemas.wrong(settings, schema, "superlearner"))
    except InvalidSpec as error:  # an invalid duration
        wrong = [str(error)]
    return settings, unknown, [*_no_sections, *wrong]


def warn_unknown(names: Iterable[str], where: str = "") -> None:
    """Warn of settings that do not exist; no line of code is shown, since they are in a file or the environment."""
    for name in names:
        known = [*_names(_defaults()["superlearner"], "superlearner.")]
        text = f"There is no setting {name}{where}; it has no effect. {did_you_mean(name, known)}".rstrip()
        warnings.warn_explicit(text, UserWarning, "<settings>", 0, registry=_warned)


def refuse_wrong(sentences: Iterable[str], where: str = "") -> None:
    """Raise `InvalidSpec` if there are any messages about invalid values."""
    if problems := " ".join(sentences):
        raise InvalidSpec(f"A setting{where} is invalid; nothing was started. {problems}")


def _names(settings: Mapping[str, Any], prefix: str) -> Iterator[str]:
    for name, value in settings.items():
        yield from (
            _names(value, f"{prefix}{name}.") if value and isinstance(value, Mapping) else [f"{prefix}{name}"]
        )


def _in_seconds(settings: Mapping[str, Any], prefix: str = "") -> dict[str, Any]:
    """Return settings with their durations in seconds."""
    converted = dict(settings)
    for name, value in settings.items():
        path = f"{prefix}{name}".replace("_", "-")
        if isinstance(value, Mapping):
            converted[name] = _in_seconds(value, f"{path}.")
        elif path in _DURATIONS:
            converted[name] = _seconds(path, value)
    return converted
