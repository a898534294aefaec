"""The JSON Schema implementation of `client.schemas.format`."""

from collections.abc import Mapping
from typing import Any, Self

from client.schemas.format import Incompatibility, InvalidSchema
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

    def normalized(self) -> str:
        return write_json(self._document, sort_keys=True)

    def fingerprint(self) -> str:
        return self.text

    def formatted(self, name: str) -> str:
        return self.text

    def incompatibilities(self, writer: Self, *, lenient: bool = False) -> list[Incompatibility]:
        try:
            return incompatibilities(self._root, writer._root, lenient=lenient)
        except RecursionError:
            raise InvalidSchema(_TOO_DEEP) from None


def parse(text: str, imports: Mapping[str, str], *, strict: bool) -> JsonSchema:
    """See `client.schemas.format.parse`."""
    document = read_json(text)
    loader = Loader({name: read_json(each) for name, each in imports.items()}, strict=strict)
    try:
        return JsonSchema(document, loader.load(document))
    except RecursionError:
        raise InvalidSchema(_TOO_DEEP) from None
    except InvalidSchema:
        raise
    except ValueError as error:
        raise InvalidSchema(f"an $id or a $ref is not a valid URI: {error}") from None
