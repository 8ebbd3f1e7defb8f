"""``op new NAME``: generate a module and a test for a new operation."""

from pathlib import Path

import click

from superlearner.cli.output import echo, json_option, print_json
from superlearner.errors import SuperlearnerError

_MODULE = '''"""The custom operation {name}."""


from superlearner.arsenal import AwaitedCluster, Field, Params, Result, operation


class {title}Params(Params):
    """The parameters of {name}."""

    node: str | None = Field(None, description="Only the sandboxes on this node.")


class {title}Result(Result):
    """The result of {name}."""

    sandboxes: int = Field(description="The number of sandboxes.")


@operation("GET", "/{path}", access="read", timeout=5.0)
async def {name}(cluster: AwaitedCluster, params: {title}Params) -> {title}Result:
    """Describe what it does in one sentence."""
    found = await cluster.sandboxes(node=params.node)
    return {title}Result(sandboxes=len(found))
'''

_TEST = '''"""Test {name} on a real cluster."""


import pytest
import {module} as module

import superlearner as sl


@pytest.fixture
def cluster():
    """A one-node cluster."""
    with sl.Cluster(nodes=1) as running:
        yield running


def test_{name}(cluster):
    cluster.ops.register(module.{name}, replace=True)
    assert cluster.ops.{name}().sandboxes == 0
'''

_POINT = """
[project.entry-points."superlearner.operations"]
{name} = "{module}:{name}"
"""


class NotWritten(SuperlearnerError):
    """A module could not be written; nothing was changed."""

    code = "not_written"


@click.command()
@click.argument("name")
@click.option(
    "--folder",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    default=Path(),
    help="The directory for the two files; the current directory by default.",
)
@json_option
def new(name: str, folder: Path, *, as_json: bool) -> None:
    """Generate a module with an operation called NAME, and its test; both run unmodified."""
    if not (name.isidentifier() and name.islower() and not name.startswith("_")):
        raise NotWritten(f"{name!r} is not a valid operation name: use lowercase letters, digits and _.")
    module = folder / f"{name}_operation.py"
    test = folder / f"test_{name}_operation.py"
    for path in (module, test):
        if path.exists():
            raise NotWritten(f"{path} already exists; nothing was written. Choose another name or --folder.")
    title = "".join(word.capitalize() for word in name.split("_"))
    words = {"name": name, "title": title, "path": name.replace("_", "-"), "module": module.stem}
    module.write_text(_MODULE.format(**words), encoding="utf-8")
    test.write_text(_TEST.format(**words), encoding="utf-8")
    if as_json:
        print_json({"module": str(module), "test": str(test)})
        return
    echo(f"Wrote {module} and {test}. Try it with `pytest {test}`.")
    echo(f"To register it cluster-wide from a notebook: `cluster.ops.register({module.stem}.{name})`.")
    echo(f"To load it in one server: `superlearner serve --operations {module.stem}`, from that directory.")
    echo(f"To load it everywhere, add it to your package's pyproject.toml:\n{_POINT.format(**words)}")
