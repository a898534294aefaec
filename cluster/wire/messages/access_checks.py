"""Why an access is allowed or denied: Blumfeld's own tagged field in the request and response of DescribeAcls.

Other brokers ignore the field in the request and so omit it from the response.
"""

from __future__ import annotations

from cluster.wire.schema import Array, Struct, field, int8, int64


class CheckedAccess(Struct):
    principal: str = field("0+")
    host: str = field("0+")
    operation: int8 = field("0+")
    resource_type: int8 = field("0+")
    resource_name: str = field("0+")


class AccessQuestion(Struct):
    accesses: Array[CheckedAccess] = field("0+")
    #: Whether the accesses that the broker has denied recently are checked too.
    include_denials: bool = field("0+")


class AccessAnswer(Struct):
    checks: Array[AccessCheckResult] = field("0+")


class AccessCheckResult(Struct):
    access: CheckedAccess = field("0+")
    reason: int8 = field("0+")
    entries: Array[DecidingEntry] = field("0+")
    #: 0 and -1 for an access of the question.
    denials: int64 = field("0+")
    last_denied_ms: int64 = field("0+", default=-1)
    #: For an access without a host, the entries that may decide otherwise for some hosts.
    host_entries: Array[DecidingEntry] = field("2+", tag=0)


class DecidingEntry(Struct):
    resource_name: str = field("0+")
    pattern_type: int8 = field("0+")
    principal: str = field("0+")
    host: str = field("0+")
    operation: int8 = field("0+")
    permission_type: int8 = field("0+")
    resource_type: int8 = field("2+", tag=0)
