"""The errors of the REST proxy, with Confluent's codes. No I/O."""

import logging
from enum import IntEnum
from typing import Any, Final

from client.errors import AuthenticationError
from client.schemas.registry import SchemaRegistryError
from cluster.errors import ErrorCode, KafkaError
from tools.http.arguments import BadRequest

log = logging.getLogger(__name__)


class Code(IntEnum):
    """Each code begins with its HTTP status."""

    BAD_REQUEST = 400
    REFUSED_BY_KAFKA = 40002
    NOT_LOGGED_IN = 40101
    FORBIDDEN = 40301
    NOT_FOUND = 404
    TOPIC_NOT_FOUND = 40401
    PARTITION_NOT_FOUND = 40402
    INSTANCE_NOT_FOUND = 40403
    METHOD_NOT_ALLOWED = 405
    WRONG_FORMAT = 40601
    BODY_TIMEOUT = 408
    NAME_IN_USE = 40902
    WRONG_STATE = 40903
    TOO_LARGE = 413
    UNSUPPORTED_MEDIA_TYPE = 415
    NO_KEY_SCHEMA = 42201
    NO_VALUE_SCHEMA = 42202
    MISFIT = 42203
    INVALID_CONSUMER_SETTING = 42204
    INVALID_SCHEMA = 42205
    INVALID_PAYLOAD = 42206
    #: The registry refuses a schema, or a stored record cannot be decoded.
    SERIALIZATION = 42207
    TOO_MANY = 429
    INTERNAL = 500
    KAFKA = 50002
    KAFKA_RETRIABLE = 50003


_CODES: Final = {
    ErrorCode.TOPIC_AUTHORIZATION_FAILED: Code.FORBIDDEN,
    ErrorCode.GROUP_AUTHORIZATION_FAILED: Code.FORBIDDEN,
    ErrorCode.CLUSTER_AUTHORIZATION_FAILED: Code.FORBIDDEN,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: Code.TOPIC_NOT_FOUND,
    ErrorCode.INVALID_TOPIC_EXCEPTION: Code.TOPIC_NOT_FOUND,
    ErrorCode.MESSAGE_TOO_LARGE: Code.TOO_LARGE,
    ErrorCode.RECORD_LIST_TOO_LARGE: Code.TOO_LARGE,
    ErrorCode.INVALID_RECORD: Code.INVALID_PAYLOAD,
    ErrorCode.INVALID_TIMESTAMP: Code.INVALID_PAYLOAD,
    ErrorCode.INVALID_GROUP_ID: Code.INVALID_PAYLOAD,
    ErrorCode.OFFSET_METADATA_TOO_LARGE: Code.INVALID_PAYLOAD,
    ErrorCode.OFFSET_OUT_OF_RANGE: Code.WRONG_STATE,
    ErrorCode.ILLEGAL_GENERATION: Code.WRONG_STATE,
    ErrorCode.UNKNOWN_MEMBER_ID: Code.WRONG_STATE,
    ErrorCode.REBALANCE_IN_PROGRESS: Code.WRONG_STATE,
}


class RestError(Exception):
    """A refused or failed request. `details` are further fields of the response."""

    def __init__(self, code: Code, message: str, **details: Any) -> None:
        super().__init__(message)
        self.code = code
        self.details = details

    @property
    def status(self) -> int:
        return int(str(self.code.value)[:3])

    def as_json(self) -> dict[str, Any]:
        return {"error_code": self.code.value, "message": str(self), **self.details}


def as_rest_error(error: Exception) -> RestError:
    match error:
        case RestError():
            return error
        case BadRequest():
            return RestError(Code.INVALID_PAYLOAD, str(error))
        case AuthenticationError(code=ErrorCode.SASL_AUTHENTICATION_FAILED):
            return RestError(Code.NOT_LOGGED_IN, str(error))
        case KafkaError():
            return RestError(
                _CODES.get(error.code, Code.KAFKA_RETRIABLE if error.code.retriable else Code.KAFKA), str(error)
            )
        case SchemaRegistryError(status=401 | 403):
            return RestError(Code.FORBIDDEN, str(error))
        case SchemaRegistryError(status=422):
            return RestError(Code.INVALID_SCHEMA, str(error))
        case SchemaRegistryError():
            return RestError(Code.KAFKA_RETRIABLE if error.is_outage else Code.SERIALIZATION, str(error))
    log.error("a request has failed", exc_info=error)
    return RestError(Code.INTERNAL, "Internal Server Error: see the log of the REST proxy")
