"""Says which right the console's own login lacks, or what the cluster lacks, when a request is refused."""

from collections.abc import Iterator
from contextlib import contextmanager

from client.errors import ClientError
from cluster.errors import ErrorCode, KafkaError


@contextmanager
def needing(operation: str, purpose: str) -> Iterator[None]:
    """Explain a refusal of the block's requests, which need `operation` on the cluster to do `purpose`."""
    try:
        yield
    except KafkaError as error:
        if error.code is ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
            advice = f"allow that login {operation} on the cluster, or start the console with another login"
            raise ClientError(error.code, f"the console's login may not {purpose}", advice=advice) from None
        if error.code is ErrorCode.SECURITY_DISABLED:
            message = "the cluster has no authorizer, so it has no ACLs and every client may do everything"
            advice = "set authorizer.class.name on all nodes, or try a new cluster: blumfeld up --secure"
            raise ClientError(error.code, message, advice=advice) from None
        raise


@contextmanager
def needing_blumfeld() -> Iterator[None]:
    """Explain why a cluster does not answer the block's access checks."""
    try:
        yield
    except KafkaError as error:
        if error.code is not ErrorCode.UNSUPPORTED_VERSION:
            raise
        message = "Apache Kafka neither checks an access nor lists denials"
        raise ClientError(error.code, message, advice="search the entries under ACLs for the user") from None
