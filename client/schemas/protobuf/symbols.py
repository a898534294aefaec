"""The full names that a file and its imports declare, and Protobuf's rules for resolving a name in a scope."""

from collections.abc import Collection
from enum import Enum
from typing import Final

from client.schemas.format import InvalidSchema
from client.schemas.protobuf.elements import File, Message, entry_name, nested_messages

#: Each declaration repeats the name of its scope, so a short text could need much memory and time without this limit.
_NAME_BYTES_MAX: Final = 16_000_000


class Kind(Enum):
    PACKAGE = "package"
    MESSAGE = "message"
    ENUM = "enum"
    EXTENSION = "extension"


class Symbols:
    """A full name begins with a dot. The scope of a file without a package is the empty string."""

    def __init__(self) -> None:
        self._kinds: dict[str, Kind] = {}
        self._name_bytes = 0

    def declare(self, file: File) -> None:
        """Raises InvalidSchema. Names that are declared twice are left to protobuf's pool."""
        scope = ""
        if file.package:
            for part in file.package.split("."):
                scope = self._add(scope, part, Kind.PACKAGE)
        self._charge(scope, sum(1 + 2 * len(service.methods) for service in file.services))
        self._declare_in(scope, file)

    def resolve(self, name: str, scope: str, kinds: Collection[Kind]) -> tuple[str, Kind] | None:
        """Return the full name and the kind of the innermost declaration of `name` that is one of `kinds`."""
        if name.startswith("."):
            scope, name = "", name[1:]
        while True:
            if (kind := self._kinds.get(f"{scope}.{name}")) is not None and kind in kinds:
                return f"{scope}.{name}", kind
            if not scope:
                return None
            scope = scope.rpartition(".")[0]

    def _declare_in(self, scope: str, parent: File | Message) -> None:
        self._charge(scope, len(parent.options))
        for enum in parent.enums:
            self._charge(self._add(scope, enum.name, Kind.ENUM), len(enum.values))
        for extend in parent.extends:
            for field in extend.fields:
                self._add(scope, field.name, Kind.EXTENSION)
        if isinstance(parent, Message):
            fields = parent.all_fields()
            self._charge(scope, len(fields) + len(parent.oneofs))
            for field in fields:
                if field.key_type:
                    self._charge(self._add(scope, entry_name(field.name), Kind.MESSAGE), 2)
        for message in nested_messages(parent):
            self._declare_in(self._add(scope, message.name, Kind.MESSAGE), message)

    def _add(self, scope: str, name: str, kind: Kind) -> str:
        self._charge(scope, 1)
        self._kinds[f"{scope}.{name}"] = kind
        return f"{scope}.{name}"

    def _charge(self, scope: str, declarations: int) -> None:
        self._name_bytes += len(scope) * declarations
        if self._name_bytes > _NAME_BYTES_MAX:
            raise InvalidSchema(
                f"the full names of all declarations have more than {_NAME_BYTES_MAX:,} bytes: shorten the package "
                "and the names of messages, or nest less"
            )
