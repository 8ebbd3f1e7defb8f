"""Durations on the command line."""

from typing import Any

import click

from superlearner._util.durations import in_seconds
from superlearner.errors import InvalidSpec


class DurationRange(click.FloatRange):
    """Seconds, or a duration such as ``5m``, within a range of seconds."""

    name = "duration"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the seconds; whole ones as an integer, as the settings of saved grades have them."""
        try:
            seconds = in_seconds(value, param.opts[0] if param else self.name)
        except InvalidSpec as error:
            raise click.UsageError(str(error), ctx) from None
        super().convert(seconds, param, ctx)
        return int(seconds) if seconds.is_integer() else seconds
