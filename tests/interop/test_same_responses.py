"""Sends about 1,600 valid and invalid requests, covering every common API, to Apache Kafka and to Blumfeld.

Every difference between the responses must be listed below with its reason, and every listed one must still occur.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.e2e.harness import running_cluster
from tests.interop import share_scenarios
from tests.interop.absent_scenarios import absent_values
from tests.interop.apache_kafka import running_kafka
from tests.interop.core_scenarios import SCENARIOS
from tests.interop.same_requests import Recorder, differences
from tests.interop.twin_settings import SETTINGS
from tests.kafka_suite.node_launcher import KAFKAS_DEFAULTS

#: A pattern for the scenario, request and response field -> the reason for the difference.
KNOWN_DIFFERENCES = {
    r"/synonyms": "all synonyms are listed, including defaults and coarser units",
    r"configs: topic: an unknown operation .*error_code": "Kafka fails with an unknown error",
    r"configs: broker '1?': (num.partitions|default.replication.factor)='.'": "these can be altered here",
    r"configs: described: the broker .*/num.io.threads/value": "there is one event loop",
    r"configs: described: the broker .*/log.dirs/value": "each cluster has its own directory",
    r"configs_of_metrics: interval.ms=\d+ ": "a number out of bounds is an invalid configuration, as everywhere",
    r"configs_of_metrics: (appended|described) .*": "lists of client metrics can be appended to, like other lists",
    r"loggers: described .*/config_type": "a level is reported as a string, not as an unknown type",
    r"records_in_transactions: .*/log_start_offset": "a rejected batch gets no log start offset",
    r"records_in_transactions: .* again .*/log_append_time_ms": "a duplicate batch reports no append time",
    r"streams_groups: the first member finds .*/heartbeat_interval_ms": "a waiting member is asked to return sooner",
    r"streams_groups: the first member finds .*/status_detail": "the missing topics are sorted",
    r"streams_groups: not ready .*/partitions": "partition counts are shown for internal topics not yet created",
    r"classic_groups: listed: empty ": "a group whose first member was refused is not kept",
    r"/configs/errors.deadletterqueue": "Kafka has dead-letter topics from 4.4",
    r"/configs/(remote.copy.lag|max.decompressed|streams.assignor.name|streams.rack)": "Kafka has these keys from 4.4",
    r"/configs/blumfeld.share.retry": "Kafka has no retry delay",
    r"share_sessions: .*/current_leader/": "without a leader hint both numbers are -1, as 0 is a valid broker id",
    r"share_sessions: (no )?lag .*/start_offset": "Kafka stores a new start offset only with the following write",
    r"share_sessions: the rest .*/acquired_records": "adjacent ranges with the same delivery count are merged",
    r"share_sessions: (closes in a fetch|no bytes) .*/responses": "every partition of a request is in its response",
    r"share_sessions: fetches (an unknown topic|for an unknown group) ": "Kafka fails with an unknown error",
    r"share_coordinator: an unknown (partition|topic) ": "the error is retriable, as the metadata may lag",
    r"share_coordinator: read .*/create_timestamp": "a tagged field of Blumfeld, which identifies the stored state",
    r"share_coordinator: (read|summary) .*/written_epoch": "a tagged field of Blumfeld, which shows lost records",
    r"absent_values: Fetch cluster_id ": "a sample has a replica id, which means nothing here",
    r"absent_values: Metadata topics.topic_id is zero": "without a name, Kafka fails with an unknown error",
    r"absent_values: Share(Fetch|Acknowledge) group_id is empty": "the id is invalid; Kafka finds no session for it",
    r"absent_values: (Read|Write)ShareGroupState ": "an unknown topic is retriable, as the metadata may lag",
    r"absent_values: (Add|Remove)RaftVoter cluster_id is null": "both accept null, but this Kafka has fixed voters",
}


@contextmanager
def two_clusters(directory: Path) -> Iterator[tuple[Recorder, Recorder]]:
    """Yield recorders for a single-node Blumfeld cluster and a single-node Apache Kafka cluster."""
    for name in ("ours", "kafka"):
        (directory / name).mkdir()
    # Kafka first applies retention 30 s after it starts, which would delete the scenarios' old records midway.
    kafka_settings = {**share_scenarios.SETTINGS, "log.initial.task.delay.ms": "3600000"}
    # These defaults of Kafka are settings here, so both clusters set them, and report the same source.
    both = {"log.retention.ms": "604800000", "log.flush.interval.messages": str(2**63 - 1)}
    with (
        running_kafka(directory / "kafka", kafka_settings | both) as theirs,
        running_cluster(directory / "ours", nodes=1, settings=SETTINGS | KAFKAS_DEFAULTS["broker"] | both) as ours,
    ):
        yield Recorder(ours.bootstrap), Recorder(theirs["PLAINTEXT"])


def test_every_difference_from_apache_kafka_has_a_reason(tmp_path: Path) -> None:
    with two_clusters(tmp_path) as (ours, theirs):
        ours.limit_versions_to(theirs)
        theirs.limit_versions_to(ours)
        for scenario in (*SCENARIOS, *share_scenarios.SCENARIOS, absent_values):
            for recorder in (ours, theirs):
                recorder.begin(scenario.__name__)
                scenario(recorder)
    assert len(ours.responses) > 1000
    found = [
        (f"{query} {place}", one, other)
        for query in {**ours.responses, **theirs.responses}
        for place, one, other in differences(
            ours.responses.get(query, "not asked"), theirs.responses.get(query, "not asked")
        )
    ]
    unexplained = [
        f"{where}: {one} here, {other} in Kafka"
        for where, one, other in found
        if not any(re.search(pattern, where) for pattern in KNOWN_DIFFERENCES)
    ]
    assert not unexplained, "\n".join(unexplained[:90])
    outdated = [pattern for pattern in KNOWN_DIFFERENCES if not any(re.search(pattern, where) for where, _, _ in found)]
    assert not outdated, "these listed differences no longer occur"
