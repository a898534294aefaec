"""Typed access to the arguments of an API request. No I/O."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

INT32_MAX: Final = 2**31 - 1
_INT64_MAX: Final = 2**63 - 1


class BadRequest(Exception):
    """The request cannot be served. The message is shown to the user."""


class Arguments:
    """The query parameters of a GET request, or the JSON object of a POST request. All methods raise BadRequest."""

    def __init__(self, values: Any) -> None:
        if not isinstance(values, Mapping):
            raise BadRequest("the request body must be a JSON object")
        self._values: Mapping[str, Any] = values

    def has(self, name: str) -> bool:
        return self._values.get(name) not in (None, "")

    def without(self, *names: str) -> dict[str, Any]:
        """Return the other arguments unchecked, for a server that checks them itself."""
        return {name: value for name, value in self._values.items() if name not in names}

    def text(self, name: str, default: str | None = None) -> str:
        value = self._values[name] if self.has(name) else default
        if value is None:
            raise BadRequest(f"{name} is required")
        return _text(name, value)

    def number(self, name: str, default: int | None = None, *, low: int = 0, high: int = _INT64_MAX) -> int:
        if not self.has(name) and default is not None:
            return default
        return _number(name, self._values.get(name), low, high)

    def choice(self, name: str, choices: Sequence[str], default: str | None = None) -> str:
        if (value := self.text(name, default)) not in choices:
            raise BadRequest(f"{name} must be one of {', '.join(choices)}")
        return value

    def objects(self, name: str) -> list["Arguments"]:
        items = self._values.get(name) or []
        if not isinstance(items, list) or not all(isinstance(item, dict) for item in items):
            raise BadRequest(f"{name} must be a list of objects")
        return [Arguments(item) for item in items]

    def flag(self, name: str) -> bool:
        return self._values.get(name) in (True, "true")

    def texts(self, name: str) -> dict[str, str | None]:
        """Return an object whose values are strings or null."""
        items = self._object(name).items()
        return {_text(name, key): None if value is None else _text(name, value) for key, value in items}

    def pairs(self, name: str) -> list[tuple[str, str | None]]:
        """Return a list of [name, string or null], in which a name may repeat, or the items of such an object."""
        if not isinstance(self._values.get(name), list):
            return list(self.texts(name).items())
        return [
            (_text(name, key), None if value is None else _text(name, value)) for key, value in self._lists(name, 2)
        ]

    def rows(self, name: str, width: int) -> list[list[str | None]]:
        """Return a list of lists, each with `width` strings or nulls."""
        return [[None if each is None else _text(name, each) for each in row] for row in self._lists(name, width)]

    def positions(self, name: str) -> list[tuple[int, int]]:
        """Return a list of [partition, offset]."""
        return [
            (_number(name, key, 0, INT32_MAX), _number(name, at, 0, _INT64_MAX)) for key, at in self._lists(name, 2)
        ]

    def offsets(self, name: str) -> dict[int, int]:
        """Return an object that maps partition numbers to offsets."""
        items = self._object(name).items()
        return {_number(name, key, 0, INT32_MAX): _number(name, value, 0, _INT64_MAX) for key, value in items}

    def counts(self, name: str) -> dict[str, int]:
        """Return an object whose values are whole numbers."""
        return {_text(name, key): _number(name, value, 0, _INT64_MAX) for key, value in self._object(name).items()}

    def _lists(self, name: str, width: int) -> list[list[Any]]:
        items = self._values.get(name)
        if not isinstance(items, list) or not all(isinstance(item, list) and len(item) == width for item in items):
            raise BadRequest(f"{name} must be a list of {'pairs' if width == 2 else f'lists of {width} items'}")
        return items

    def _object(self, name: str) -> Mapping[str, Any]:
        value = self._values.get(name) or {}
        if not isinstance(value, dict):
            raise BadRequest(f"{name} must be an object")
        return value


def _text(name: str, value: Any) -> str:
    if not isinstance(value, str):
        raise BadRequest(f"{name} must be a string")
    try:
        value.encode()
    except UnicodeEncodeError:
        raise BadRequest(f"{name} is not valid Unicode") from None
    return value


def _number(name: str, value: Any, low: int, high: int) -> int:
    if isinstance(value, str) and value.isascii() and value.isdigit() and len(value) < 20:
        value = int(value)
    if type(value) is not int or not low <= value <= high:
        raise BadRequest(f"{name} must be a whole number from {low:,} to {high:,}")
    return value
