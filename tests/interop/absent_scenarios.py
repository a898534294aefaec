"""Clients say "absent" with null, an empty value or the zero id. This tries each way in each request field."""

from copy import deepcopy

from cluster.ids import ZERO_UUID
from cluster.wire.messages import configs, quotas
from cluster.wire.messages.topics import CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from cluster.wire.messages.transactions import ListTransactionsRequest
from cluster.wire.schema import Struct, columns
from tests.unit.broker.api.guards.requests import TOPIC, sample_requests


def variants(message, version, path=""):
    """Set one field after the other to each of its absent values, and yield a label while it has that value."""
    for column in columns(type(message)):
        if version not in column.versions:
            continue
        name, original = column.name, getattr(message, column.name)
        kind = type(message).__annotations__[name]
        values = {"zero": ZERO_UUID} if kind == "Uuid" else {}
        if version in column.nullable:
            empty = {"str": "", "Array": [], "Records": b""}.get(kind.split("[")[0].split()[0])
            values = {"null": None} | ({} if empty is None else {"empty": empty})
        if name == "records":
            # Kafka never responds to null records.
            del values["null"]
        for label, value in values.items():
            setattr(message, name, value)
            yield f"{path}{name} is {label}"
        setattr(message, name, original)
        inner = original[0] if isinstance(original, list | tuple) and original else original
        if isinstance(inner, Struct):
            yield from variants(inner, version, f"{path}{name}.")


def error_codes(value, path=""):
    """Return each error code of a response with its place. They also tell whether a list was taken as all or none."""
    if isinstance(value, list | tuple):
        return {code for item in value for code in error_codes(item, path)}
    if not isinstance(value, Struct):
        return {f"{path}={value}"} if path.endswith("error_code") else set()
    return {code for name in value.rows for code in error_codes(getattr(value, name), f"{path}/{name}")}


def _further_samples():
    """Yield requests with the fields that the samples of the guards do not reach, each with its version."""
    setting = {"name": "cleanup.policy", "value": "delete"}
    topic = CreatableTopic(
        name="absent", num_partitions=1, replication_factor=1, configs=[CreatableTopicConfig(**setting)]
    )
    yield CreateTopicsRequest(topics=[topic], timeout_ms=10_000, validate_only=True), 7
    resource = {"resource_type": 2, "resource_name": TOPIC}
    replaced = configs.AlterConfigsResource(configs=[configs.AlterableConfig(**setting)], **resource)
    yield configs.AlterConfigsRequest(resources=[replaced], validate_only=True), 2
    changed = configs.IncrementalAlterConfigsResource(
        configs=[configs.IncrementalAlterableConfig(**setting)], **resource
    )
    yield configs.IncrementalAlterConfigsRequest(resources=[changed], validate_only=True), 1
    for match_type in range(3):
        component = quotas.QuotaComponent(entity_type="user", match_type=match_type)
        yield quotas.DescribeClientQuotasRequest(components=[component]), 1
    yield ListTransactionsRequest(), 2


def absent_values(recorder):
    topic = CreatableTopic(name=TOPIC, num_partitions=1, replication_factor=1)
    recorder.send_unrecorded(CreateTopicsRequest(topics=[topic], timeout_ms=10_000), 7)
    samples = [*_further_samples(), *(each[:2] for each in sample_requests(recorder.metadata(TOPIC).topic_id))]
    for number, (sample, version) in enumerate(samples):
        if version not in recorder.versions(sample):
            continue
        for label in variants(sample, version):
            request = deepcopy(sample)
            if getattr(request, "group_id", None):
                request.group_id = f"{number} {label}"
            outcome = " ".join(sorted(error_codes(recorder.send_unrecorded(request, version))))
            recorder.record(f"{request.api.name} {label} (v{version}, sample {number})", outcome)
