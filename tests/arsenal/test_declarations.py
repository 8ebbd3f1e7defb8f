"""Invalid declarations are rejected with the reason; valid operations are routed immediately."""

import inspect
import types

import pytest
from pydantic import BaseModel, ConfigDict

from superlearner.arsenal import Field, Params, Registry, Result, operation
from superlearner.arsenal import registry as registries
from superlearner.arsenal.errors import InvalidOperation, NoOperation
from superlearner.arsenal.reference.openapi import document
from superlearner.errors import NoSandbox


class Greet(Params):
    name: str = Field(description="Whom.")
    times: int = Field(1, ge=1)


class Greeting(Result):
    text: str


class Loose(BaseModel):
    model_config = ConfigDict(extra="ignore")
    name: str


class Reserved(Params):
    confirm: bool = False


class TwoNames(Params):
    name: str = Field(alias="who")


GOOD = {"method": "GET", "path": "/greetings/{name}", "access": "read", "timeout": 1.0}


async def greet(cluster, params: Greet) -> Greeting:
    """Say good day.

    To anybody.
    """
    return Greeting(text=f"Good day, {params.name}! " * params.times)


def declared(execute=greet, **changes):
    words = GOOD | changes
    return operation(words.pop("method"), words.pop("path"), **words)(execute)


async def no_docstring(cluster, params: Greet) -> Greeting:
    return Greeting(text="")


async def no_model(cluster, params) -> Greeting:
    """Say."""


async def no_result(cluster, params: Greet):
    """Say."""


async def loose(cluster, params: Loose) -> Greeting:
    """Say."""


async def reserved(cluster, params: Reserved) -> Greeting:
    """Say."""


async def two_names(cluster, params: TwoNames) -> Greeting:
    """Say."""


async def one_argument(params: Greet) -> Greeting:
    """Say."""


def blocking(cluster, params: Greet) -> Greeting:
    """Say."""


async def unknown_names(cluster, params: Nowhere) -> Greeting:  # noqa: F821
    """Say."""


@pytest.mark.slow_after(5)
@pytest.mark.parametrize(
    ("changes", "execute", "why"),
    [
        ({"method": "FETCH"}, greet, "method='FETCH' must be one of GET"),
        ({"access": "root"}, greet, "access='root' must be one of read, operate, admin"),
        ({"timeout": 0}, greet, "timeout=0 must be above 0"),
        ({"timeout": True}, greet, "timeout=True must be above 0"),
        ({"timeout": 1e9}, greet, "at most 600 seconds"),
        ({"access": "admin"}, greet, "GET changes nothing, so its access is read"),
        ({"dangerous": True}, greet, "GET changes nothing"),
        ({"method": "POST", "dangerous": True}, greet, "a read-only operation cannot be dangerous"),
        ({"method": "DELETE", "access": "admin", "idempotent": False}, greet, "must be idempotent: use POST"),
        ({"path": "greetings/{name}"}, greet, "must begin with a slash"),
        ({"path": "/greetings/{name}/"}, greet, "must not end with one"),
        ({"path": "/Greetings/{name}"}, greet, "must be lowercase letters or a {parameter}"),
        ({"path": "/{name}/{name}"}, greet, "repeats a parameter"),
        ({"path": "/greetings/{who}"}, greet, "{who} in '/greetings/{who}' is not a field of Greet"),
        ({"path": "/greetings/{times}"}, greet, "so it cannot have a default"),
        ({"name": "Greet"}, greet, "'Greet' is not a valid name"),
        ({"errors": [ValueError]}, greet, "is not a superlearner error"),
        ({"errors": {NoSandbox: 302}}, greet, "has the status 302"),
        ({"creates": "/greetings/{nobody}"}, greet, "is not a field of Greeting"),
        ({}, no_docstring, "no docstring"),
        ({}, no_model, "'params' has no model"),
        ({}, no_result, "no valid return annotation"),
        ({}, loose, "would accept any field"),
        ({"path": "/x"}, reserved, "'confirm' is reserved"),
        ({}, two_names, "'name' has an alias"),
        ({}, one_argument, "write (cluster, params: YourParams)"),
        ({}, blocking, "write `async def`"),
        ({}, unknown_names, "not defined at module level"),
        ({}, lambda cluster, params: None, "is not a valid name"),  # noqa: ARG005
    ],
)
def test_a_bad_declaration_is_refused(changes, execute, why):
    with pytest.raises(InvalidOperation) as caught:
        declared(execute, **changes)
    told = str(caught.value)
    assert why in told
    assert "was refused" in told


def test_access_and_timeout_have_no_default():
    signature = inspect.signature(operation).parameters
    assert signature["access"].default is signature["timeout"].default is inspect.Parameter.empty


def test_valid_declaration_exposes_its_fields():
    found = declared(errors=[NoSandbox])
    assert (found.name, found.summary, found.description) == ("greet", "Say good day.", "To anybody.")
    assert (found.idempotent, found.dangerous, found.status) == (True, False, 200)
    assert (found.in_path, found.beside_path) == (("name",), ("times",))
    assert found.errors == {NoSandbox: 404}
    assert repr(found) == "<Operation greet: GET /greetings/{name}>"


def test_registry_routes_added_but_not_removed_operations():
    registry = Registry()
    found = registry.add(declared())
    assert registry.find("GET", "/greetings/ann").target is found
    assert registry.find("POST", "/greetings/ann").allowed == ("GET",)
    assert registry.find("GET", "/greetings/a%2Fb").values == {"name": "a/b"}
    assert registry.find("GET", "/greetings/../x").target is None
    registry.remove("greet")
    assert registry.find("GET", "/greetings/ann").target is None
    with pytest.raises(NoOperation, match="no operation 'greet'"):
        registry.remove("greet")


def test_names_and_routes_are_unique():
    registry = Registry()
    registry.add(declared())
    with pytest.raises(InvalidOperation, match="already exists; nothing was registered"):
        registry.add(declared())
    with pytest.raises(InvalidOperation, match=r"belongs to 'greet'; 'other' was not registered"):
        registry.add(declared(name="other", path="/greetings/{name}"))
    with pytest.raises(InvalidOperation, match="is not an operation"):
        registry.add(greet)
    again = declared()
    assert registry.add(again, replace=True) is again
    assert registry.version == 2
    with pytest.raises(NoOperation, match="Did you mean 'greet'"):
        registry.get("gret")


class Point:
    """An entry point of another package."""

    def __init__(self, name, found):
        self.name, self.value, self._found = name, f"{name}:it", found

    def load(self):
        if isinstance(self._found, Exception):
            raise self._found
        return self._found


def test_broken_plugin_does_not_affect_others(monkeypatch, caplog):
    module = types.ModuleType("others")
    module.wave = declared(name="wave", path="/waves/{name}")
    points = [Point("a", ImportError("it is broken")), Point("b", declared()), Point("c", module)]
    monkeypatch.setattr(registries, "entry_points", lambda group: points if "operations" in group else [])
    registry = registries.load(Registry())
    assert {"greet", "wave", "list_sandboxes"} <= {operation.name for operation in registry}
    assert "a:it were not registered" in caplog.text


def test_openapi_requires_all_dataclass_fields():
    schemas = document(registries.shared())["components"]["schemas"]
    row = schemas["SandboxRow"]
    assert (
        row["properties"]["cpu"]["description"] == "CPU use as a fraction of one core; null until measured."
    )
    assert row["properties"]["reason"]["anyOf"] == [{"type": "string"}, {"type": "null"}]
    assert row["required"] == list(row["properties"])
    assert schemas["LeaseInfo"]["properties"]["ends_at"]["description"].endswith("Unix time in seconds.")
