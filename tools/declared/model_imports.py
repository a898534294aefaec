"""Imports the pydantic model that a file names in place of a schema, and derives the schema as the serializers do."""

import re
import sys
from contextlib import redirect_stdout
from functools import reduce
from importlib import import_module, invalidate_caches
from importlib.machinery import PathFinder
from pathlib import Path
from typing import Final

from client.model_json import check_model
from client.wording import describe_exception
from cluster.config.values import ConfigError

#: `module:Class`, as for an entry point.
MODEL_NAME: Final = re.compile(r"\w+(\.\w+)*:\w+(\.\w+)*")


def schema_of_model(name: str, schema_type: str, directory: Path) -> str:
    """The module is looked for in `directory` first. Raises ConfigError."""
    if not MODEL_NAME.fullmatch(name):
        raise ConfigError(f"{name} does not name a model -> write MODULE:CLASS, such as shop.events:Order")
    if schema_type == "PROTOBUF":
        raise ConfigError(f"no Protobuf schema can be derived from {name} -> choose the type avro or json")
    model = _import(name, directory)
    try:
        check_model(model)
        # Imported late because it needs pydantic, which is optional.
        from client.schemas.records.model_schemas import schema_text_of

        return schema_text_of(model, schema_type)
    except TypeError as error:
        raise ConfigError(f"{name}: {error}") from None


def _import(name: str, directory: Path) -> object:
    module, _, attributes = name.partition(":")
    invalidate_caches()
    _check_not_shadowed(module.partition(".")[0], entry := str(directory.resolve()))
    sys.path.insert(0, entry)
    try:
        # The command's own output may be JSON.
        with redirect_stdout(sys.stderr):
            return reduce(getattr, attributes.split("."), import_module(module))
    except (Exception, SystemExit) as error:
        advice = "check the name, and run the command in the application's Python environment"
        raise ConfigError(f"{name} cannot be imported: {describe_exception(error)} -> {advice}") from None
    finally:
        sys.path.remove(entry)


def _check_not_shadowed(package: str, directory: str) -> None:
    """Python imports a name once, so the files of two directories would get the models of the first."""
    beside, loaded = PathFinder.find_spec(package, [directory]), getattr(sys.modules.get(package), "__file__", None)
    if beside and beside.origin and loaded and Path(loaded).resolve() != Path(beside.origin).resolve():
        raise ConfigError(f"{beside.origin} cannot be imported, because {loaded} has the same name -> rename it")
