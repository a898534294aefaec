"""The JSON Schema implementation of `client.schemas.format`."""

import json
from collections.abc import Mapping
from typing import Any, Self

from client.schemas.format import Incompatibility, InvalidSchema, Links
from client.schemas.json_schema.compatibility import incompatibilities
from client.schemas.json_schema.constraints import Constraint, Loader
from client.schemas.json_text import read_json, write_json

_TOO_DEEP = "the schemas are nested too deeply: flatten them"


class JsonSchema:
    """See `Schema`. The canonical text keeps the order of the keys."""

    def __init__(self, document: Any, root: Constraint) -> None:
        self._document = document
        self._root = root
        self.text = write_json(document)

    def normalized(self, *, sorts_values: bool = True) -> str:
        return write_json(self._document, sort_keys=True)

    def fingerprint(
        self, *, normalize: bool = False, ignore_indexes: bool = False, ignore_dropped: bool = False
    ) -> str:
        return self.normalized() if normalize else self.text

    def formatted(self, name: str) -> str:
        return self.text

    def incompatibilities(self, writer: Self, *, lenient: bool = False) -> list[Incompatibility]:
        try:
            return incompatibilities(self._root, writer._root, lenient=lenient)
        except RecursionError:
            raise InvalidSchema(_TOO_DEEP) from None


def parse(text: str, imports: Mapping[str, str], *, strict: bool) -> JsonSchema:
    """See `client.schemas.format.parse`."""
    return _load(read_json(text), Loader({name: read_json(each) for name, each in imports.items()}, strict=strict))


def links(text: str) -> Links:
    document, loader = read_json(text), Loader({}, strict=False)
    _load(document, loader)
    own = document.get("$id", document.get("id")) if isinstance(document, dict) else None
    return Links([own.removesuffix("#")] if isinstance(own, str) else [], sorted(loader.missing))


def _load(document: Any, loader: Loader) -> JsonSchema:
    try:
        return JsonSchema(document, loader.load(document))
    except RecursionError:
        raise InvalidSchema(_TOO_DEEP) from None
    except InvalidSchema:
        raise
    except ValueError as error:
        raise InvalidSchema(f"an $id or a $ref is not a valid URI: {error}") from None


def outline(text: str) -> str:
    try:
        return json.dumps(json.loads(text, parse_int=float), sort_keys=True)
    except (ValueError, RecursionError):
        return ""
