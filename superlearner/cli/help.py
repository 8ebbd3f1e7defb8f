"""``help``: another way to write ``--help``."""

import click


@click.command()
@click.argument("command", nargs=-1)
@click.pass_context
def help(ctx: click.Context, command: tuple[str, ...]) -> None:
    """List the commands, or explain COMMAND."""
    root = ctx.find_root()
    # Without options: one could take ``--help`` as its value, and the command would run.
    words = [word for word in command if not word.startswith("-")]
    root.command.main([*words, "--help"], prog_name=root.info_name)
