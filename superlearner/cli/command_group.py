"""A group of subcommands whose overview can be read in full."""

import sys

import click


class CommandGroup(click.Group):
    """Wraps a long summary, which click would cut short."""

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List each subcommand with the first sentence of its help."""
        shown = {name: command for name, command in sorted(self.commands.items()) if not command.hidden}
        with formatter.section("Commands"):
            formatter.write_dl([(name, one.get_short_help_str(sys.maxsize)) for name, one in shown.items()])
