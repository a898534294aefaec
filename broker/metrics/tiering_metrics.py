"""The metrics of one broker's tiered storage. No I/O."""

from collections.abc import Iterator

from broker.replication.manager import ReplicaManager
from broker.tiering.service import Tiering
from broker.tiering.status import tier_status
from cluster.diagnostics.metrics import Metric, counter, gauge


def tiering_metrics(replicas: ReplicaManager, tiering: Tiering | None) -> Iterator[Metric]:
    """A broker without a store has the gauges too, because it may lead partitions that others have tiered."""
    led = [status for each in replicas.partitions() if (status := tier_status(each, tiering)) is not None]
    has_problem = tiering is not None and bool(tiering.problem)
    yield gauge("blumfeld_store_unusable", "1 while this broker cannot use its object store.", int(has_problem))
    for name, help, value in (
        ("partitions", "Tiered partitions that this broker leads.", len(led)),
        (
            "problem_partitions",
            "Led partitions whose records cannot be uploaded, read from the object store, or deleted there.",
            sum(bool(each.problems) for each in led),
        ),
        ("remote_bytes", "Bytes of led partitions in the object store.", sum(each.remote_bytes for each in led)),
        ("pending_bytes", "Bytes of led partitions that are not uploaded.", sum(each.pending_bytes for each in led)),
        ("due_bytes", "Bytes of led partitions whose upload is due.", sum(each.due_bytes for each in led)),
    ):
        yield gauge(f"blumfeld_tiered_{name}", help, value)
    outdated = int(tiering is not None and bool(tiering.export_problem))
    yield gauge("blumfeld_store_outdated", "1 while metadata, offsets or schemas in the store are outdated.", outdated)
    if tiering is None:
        return
    cache = tiering.cache
    yield gauge("blumfeld_store_cache_bytes", "Bytes from the object store that are kept in memory.", cache.size_bytes)
    for name, help, value in (
        ("uploaded_bytes", "Bytes of records that were written to the object store.", tiering.uploader.uploaded_bytes),
        ("downloaded_bytes", "Bytes of records that were read from the object store for clients.", cache.loaded_bytes),
        ("failed_reads", "Reads of the object store for clients that have failed.", cache.failed_loads),
    ):
        yield counter(f"blumfeld_store_{name}_total", help, value)
