"""Classifies errors, and describes them with advice that names a command."""

from enum import Enum, auto
from pathlib import Path
from typing import Final

from client.errors import BROKER_UNREACHABLE_ADVICE, CLUSTER_UNREACHABLE_ADVICE, AuthenticationError, ClientError
from client.network.sent_changes import CHECK_ADVICE
from cluster.diagnostics.outage import NO_MAJORITY
from cluster.diagnostics.printable import one_line
from cluster.errors import ErrorCode, KafkaError
from tools.local_cluster import restart_advice


class ErrorKind(Enum):
    """What an exit code or an HTTP status tells about an error."""

    FAILED = auto()
    INVALID = auto()
    #: The subject does not exist, or exists already.
    NOT_FOUND = auto()
    DENIED = auto()


_KINDS: Final = {
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: ErrorKind.NOT_FOUND,
    ErrorCode.UNKNOWN_TOPIC_ID: ErrorKind.NOT_FOUND,
    ErrorCode.TOPIC_ALREADY_EXISTS: ErrorKind.NOT_FOUND,
    ErrorCode.OFFSET_OUT_OF_RANGE: ErrorKind.NOT_FOUND,
    ErrorCode.GROUP_ID_NOT_FOUND: ErrorKind.NOT_FOUND,
    ErrorCode.TRANSACTIONAL_ID_NOT_FOUND: ErrorKind.NOT_FOUND,
    ErrorCode.RESOURCE_NOT_FOUND: ErrorKind.NOT_FOUND,
    ErrorCode.BROKER_ID_NOT_REGISTERED: ErrorKind.NOT_FOUND,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED: ErrorKind.DENIED,
    ErrorCode.GROUP_AUTHORIZATION_FAILED: ErrorKind.DENIED,
    ErrorCode.CLUSTER_AUTHORIZATION_FAILED: ErrorKind.DENIED,
    ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED: ErrorKind.DENIED,
    ErrorCode.SASL_AUTHENTICATION_FAILED: ErrorKind.DENIED,
    ErrorCode.POLICY_VIOLATION: ErrorKind.DENIED,
    ErrorCode.TOPIC_DELETION_DISABLED: ErrorKind.DENIED,
    ErrorCode.INVALID_TOPIC_EXCEPTION: ErrorKind.INVALID,
    ErrorCode.INVALID_PARTITIONS: ErrorKind.INVALID,
    ErrorCode.INVALID_REPLICATION_FACTOR: ErrorKind.INVALID,
    ErrorCode.INVALID_CONFIG: ErrorKind.INVALID,
    ErrorCode.INVALID_GROUP_ID: ErrorKind.INVALID,
    ErrorCode.INVALID_REQUEST: ErrorKind.INVALID,
}

#: Command-line advice that replaces the library's generic advice.
_NEXT_STEPS: Final = {
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: "list the topics: blumfeld topic list",
    ErrorCode.GROUP_ID_NOT_FOUND: "list the groups: blumfeld group list",
    ErrorCode.TRANSACTIONAL_ID_NOT_FOUND: "list the transactions: blumfeld transaction list",
    ErrorCode.BROKER_ID_NOT_REGISTERED: "list the brokers: blumfeld cluster status",
    ErrorCode.INVALID_UPDATE_VERSION: "see the features and their levels: blumfeld feature list; to lower a level, "
    "add --downgrade",
    ErrorCode.PRODUCER_FENCED: "run it again; each concurrent run needs its own --transactional-id",
    ErrorCode.NETWORK_EXCEPTION: "check that a majority of the nodes is running; choose another cluster: "
    "-b HOST:PORT; or start one: blumfeld up",
    ErrorCode.REQUEST_TIMED_OUT: "check the cluster: blumfeld cluster status; or allow more time: --timeout 60s",
}
_NO_MAJORITY_ADVICE: Final = "start, resume or reconnect those controllers; if this broker is cut off, ask another one"
GENERIC_ADVICE: Final = ("", BROKER_UNREACHABLE_ADVICE, CLUSTER_UNREACHABLE_ADVICE)


def kind_of(error: KafkaError) -> ErrorKind:
    return ErrorKind.DENIED if isinstance(error, AuthenticationError) else _KINDS.get(error.code, ErrorKind.FAILED)


def describe_error(error: KafkaError, local_directory: Path | None) -> str:
    """Return the one-line message for `error`. `local_directory` is that of the cluster, if it is a local one."""
    subject, advice = (error.subject, error.advice) if isinstance(error, ClientError) else ("", "")
    advice = advice.removeprefix(f"{CHECK_ADVICE}; ")
    if error.code is ErrorCode.NETWORK_EXCEPTION and advice not in GENERIC_ADVICE:
        # The library has diagnosed a specific cause, so keep its advice.
        return one_line(str(error))
    # A network error that concerns no broker, such as a failed token request, keeps its own advice.
    next_step = _NEXT_STEPS.get(error.code) if subject or error.code is not ErrorCode.NETWORK_EXCEPTION else None
    if next_step is not None and advice == BROKER_UNREACHABLE_ADVICE:
        next_step = "see which brokers run: blumfeld cluster status"
    is_timeout = error.code is ErrorCode.REQUEST_TIMED_OUT
    if is_timeout and NO_MAJORITY in error.message:
        next_step = _NO_MAJORITY_ADVICE
    if (is_timeout or error.code is ErrorCode.NETWORK_EXCEPTION) and local_directory is not None:
        next_step = restart_advice(local_directory) or next_step
    if is_timeout and not (isinstance(error, ClientError) and error.may_have_succeeded):
        next_step = f"{next_step}; a requested change may have taken effect"
    if next_step is None:
        return one_line(str(error))
    return one_line(str(ClientError(error.code, error.message, subject=subject, advice=next_step)))
