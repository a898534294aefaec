"""The errors of the registry's API. Test suites of clients compare the codes, and the messages of the 404s."""

from enum import IntEnum


class Code(IntEnum):
    """The HTTP status is the first three digits."""

    BAD_REQUEST = 400
    UNAUTHORIZED = 401
    NO_ROUTE = 404
    METHOD_NOT_ALLOWED = 405
    BODY_TIMEOUT = 408
    INCOMPATIBLE = 409
    UNSUPPORTED_MEDIA_TYPE = 415
    INTERNAL = 500
    FORBIDDEN = 40301
    NO_SUBJECT = 40401
    NO_VERSION = 40402
    NO_SCHEMA = 40403
    SUBJECT_SOFT_DELETED = 40404
    SUBJECT_NOT_SOFT_DELETED = 40405
    VERSION_SOFT_DELETED = 40406
    VERSION_NOT_SOFT_DELETED = 40407
    NO_CONFIG = 40408
    NO_MODE = 40409
    INVALID_SCHEMA = 42201
    INVALID_VERSION = 42202
    INVALID_CONFIG = 42203
    INVALID_MODE = 42204
    NOT_PERMITTED = 42205
    STILL_REFERENCED = 42206
    INVALID_SUBJECT = 42208
    TOO_LARGE = 42209
    INVALID_RULE_SET = 42210
    CONTEXT_NOT_EMPTY = 42211
    STORE_FAILED = 50001
    TIMEOUT = 50002


class RegistryError(Exception):
    """A request is refused or has failed."""

    def __init__(self, code: Code, message: str) -> None:
        super().__init__(message)
        self.code = code

    @property
    def status(self) -> int:
        return self.code if self.code < 1000 else self.code // 100


def no_subject(subject: str | None) -> RegistryError:
    return RegistryError(Code.NO_SUBJECT, f"Subject '{subject}' not found.")


def no_version(version: int) -> RegistryError:
    return RegistryError(Code.NO_VERSION, f"Version {version} not found.")


def no_schema(name: int | str | None = None) -> RegistryError:
    return RegistryError(Code.NO_SCHEMA, "Schema not found" if name is None else f"Schema {name} not found")
