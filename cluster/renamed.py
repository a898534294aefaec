"""Keeps the former names of the client's renamed functions, classes, constants and attributes working.

A module listed here calls `add_former_names` as its last statement. The aliases are ordinary attributes, so they cost
nothing when the current names are used. For modules that moved, see `moved_modules`.
"""

import sys
from operator import attrgetter
from typing import Any, Final

from cluster.moved_modules import PACKAGE_PREFIX

#: Module -> former name -> current name. A class attribute is written `Class.attribute`, with the class's current name.
RENAMED: Final = {
    "client.admin.groups": {
        "GroupHappening": "RebalanceEvent",
    },
    "client.cli.acl.rules": {
        "operation_of": "parse_operation",
        "principal_of": "normalize_principal",
        "resources_of": "group_resources",
        "wanted_filters": "build_filters",
    },
    "client.admin.health": {
        "Health.missing": "Health.missing_brokers",
    },
    "client.cli.cluster.health_view": {
        "Health.broker_rows": "_broker_rows",
    },
    "client.cli.failures": {
        "describe": "format_error",
        "end_with": "fail_on_errors",
    },
    "client.cli.group.view": {
        "age": "format_age",
        "described": "format_description",
        "in_words": "summary_sentences",
        "kafka_described": "format_kafka_description",
        "lagging": "format_lag",
        "listed": "format_list",
        "moved": "format_offset_changes",
    },
    "client.local_cluster": {
        "temporary_cluster": "find_temporary_cluster",
        "way_on": "restart_advice",
    },
    "client.cli.options": {
        "ENVIRONMENT": "SERVERS_VARIABLE",
        "SERVE_SERVER": "DEFAULT_SERVE_ADDRESS",
        "servers_of": "read_bootstrap_servers",
    },
    "client.cli.output": {
        "joined": "join_ids",
    },
    "client.cli.records.deleted_topics": {
        "Absence": "DeletionCheck",
        "GONE_MS": "DELETED_AFTER_MS",
    },
    "client.cli.records.run_consume": {
        "ConsumeOptions.names": "ConsumeOptions.topic_list",
        "Wanted": "ConsumeOptions",
    },
    "client.cli.records.run_produce": {
        "LineFormat.is_nothing": "LineFormat.should_skip",
        "Shape": "LineFormat",
    },
    "client.cli.records.standard_input": {
        "read_pieces": "read_chunks",
    },
    "client.cli.terminal": {
        "say": "echo",
    },
    "client.reports.guarantee": {
        "Durability.in_words": "Durability.describe",
    },
    "client.cli.topic.view": {
        "created": "format_created",
        "described": "format_description",
        "headline": "format_headline",
        "kafka_described": "format_kafka_description",
        "listed": "format_list",
        "state": "format_state",
    },
    "client.cli.transaction.view": {
        "described": "format_description",
        "hanging": "format_hanging",
        "listed": "format_list",
    },
    "client.consumer.fetch_loop": {
        "Committed": "CommittedLookup",
        "FetchLoop.crash": "FetchLoop.background_error",
    },
    "client.consumer.fetcher": {
        "Fetch.asked": "Fetch.requested",
        "Fetcher.on_start": "Fetcher.on_committed_offset",
        "Fetcher.on_start_failed": "Fetcher.on_committed_lookup_failed",
        "Fetcher.starts_due": "Fetcher.committed_lookups_due",
        "StaleLeader.answer": "StaleLeader.partition_data",
    },
    "client.consumer.subscription": {
        "tell": "maybe_await",
    },
    "client.errors": {
        "BROKER_GONE": "BROKER_UNREACHABLE_ADVICE",
        "NOBODY_THERE": "CLUSTER_UNREACHABLE_ADVICE",
        "as_absence": "as_network_error",
    },
    "client.group.classic": {
        "ClassicMembership.is_settled": "ClassicMembership.is_stable",
        "ClassicMembership.on_answer": "ClassicMembership.on_response",
        "ClassicMembership.on_commit_refused": "ClassicMembership.on_commit_rejected",
        "ClassicMembership.on_divided": "ClassicMembership.on_assignment_computed",
        "ClassicMembership.unnamed_topics": "ClassicMembership.unresolved_topic_ids",
    },
    "client.group.coordinator": {
        "CoordinatorAddress.forget": "CoordinatorAddress.invalidate",
        "RETRIED": "COORDINATOR_RETRIABLE",
    },
    "client.group.membership": {
        "COORDINATOR_GONE": "COORDINATOR_LOST",
        "Holdings": "OwnedPartitions",
        "Membership.is_settled": "Membership.is_stable",
        "Membership.on_answer": "Membership.on_response",
        "Membership.on_commit_refused": "Membership.on_commit_rejected",
        "Membership.on_divided": "Membership.on_assignment_computed",
        "Membership.unnamed_topics": "Membership.unresolved_topic_ids",
        "OwnedPartitions.is_quiet": "OwnedPartitions.is_idle",
        "OwnedPartitions.on_told": "OwnedPartitions.on_callback_done",
        "OwnedPartitions.tell": "OwnedPartitions.enqueue",
    },
    "client.group.poll_timer": {
        "Attendance": "PollTimer",
        "PollTimer.give_up": "PollTimer.mark_expired",
        "PollTimer.is_present": "PollTimer.is_active",
        "PollTimer.overdue_ms": "PollTimer.expires_at_ms",
    },
    "client.group.reconciled": {
        "ConsumerProtocolMembership.is_settled": "ConsumerProtocolMembership.is_stable",
        "ConsumerProtocolMembership.on_answer": "ConsumerProtocolMembership.on_response",
        "ConsumerProtocolMembership.on_commit_refused": "ConsumerProtocolMembership.on_commit_rejected",
        "ConsumerProtocolMembership.on_divided": "ConsumerProtocolMembership.on_assignment_computed",
        "ConsumerProtocolMembership.unnamed_topics": "ConsumerProtocolMembership.unresolved_topic_ids",
        "ReconciledMembership": "ConsumerProtocolMembership",
    },
    "client.group.session": {
        "GroupSession.crash": "GroupSession.background_error",
        "GroupSession.on_commit_refused": "GroupSession.on_commit_rejected",
        "GroupSession.on_told": "GroupSession.on_callback_done",
    },
    "client.group.sticky": {
        "hold_back_moved": "withhold_moving_partitions",
    },
    "client.network.client": {
        "Cluster.keep_fresh": "Cluster.start_refresher",
        "Cluster.take_refusal": "Cluster.take_auth_error",
    },
    "client.network.connection": {
        "Connection.tell": "Connection.send_without_response",
    },
    "client.network.metadata": {
        "MetadataCache.learn_broker": "MetadataCache.add_broker",
        "newest": "merge_topic_metadata",
    },
    "client.network.retry": {
        "TRANSIENT_OR_ABSENT": "TRANSIENT_OR_UNKNOWN_TOPIC",
        "pause_ms": "backoff_ms",
    },
    "client.producer.accumulator": {
        "Accumulator.give_up_all": "Accumulator.drop_all",
        "Accumulator.give_up_unsent": "Accumulator.drop_unsent",
        "Accumulator.give_up_waiting": "Accumulator.drop_waiting",
        "Accumulator.has_room": "Accumulator.has_capacity",
        "Accumulator.is_starved": "Accumulator.has_buffer_waiters",
        "Appended.place": "Appended.record_index",
        "Batch.number_as": "Batch.set_sequence",
    },
    "client.producer.transaction_session": {
        "TransactionSession.change": "TransactionSession.wait_for_change",
    },
    "client.producer.transactions": {
        "COMPLETING_MS": "CONCURRENT_TXN_BACKOFF_MS",
        "IMPLICIT_JOINING": "IMPLICIT_ADD_VERSION",
        "OffsetsToSend.has_joined": "OffsetsToSend.is_group_added",
        "Transactions.broken": "Transactions.abortable_error",
        "Transactions.enlist": "Transactions.add_partition",
        "Transactions.fatal": "Transactions.fatal_error",
        "Transactions.on_answer": "Transactions.on_response",
        "Transactions.on_committed_told": "Transactions.on_commit_reported",
        "Transactions.outlook": "Transactions.observable_state",
        "Transactions.trouble": "Transactions.last_retriable_error",
    },
    "client.security.login": {
        "Ask": "SendRequest",
        "nobody_logs_in": "no_sasl_error",
    },
    "client.security.mechanisms": {
        "ITERATIONS_ASKED_MAX": "SERVER_ITERATIONS_MAX",
    },
    "client.security.tls": {
        "ClientTls.refusal": "ClientTls.auth_error",
        "speaks_plainly": "plaintext_port_error",
        "wants_tls": "tls_port_error",
    },
    "client.security.tokens": {
        "GivenToken": "ConfiguredToken",
        "token_in": "parse_token_response",
    },
}


def add_former_names(module_name: str) -> None:
    """Define a module's former names, and those of its classes' attributes, as aliases of the current names."""
    module = sys.modules[module_name]
    by_class: dict[type, dict[str, str]] = {}
    for former, current in RENAMED[module_name.removeprefix(PACKAGE_PREFIX)].items():
        class_name, _, alias = former.rpartition(".")
        current_class_name, _, name = current.rpartition(".")
        owner: Any = getattr(module, class_name) if class_name else module
        if not current_class_name:
            setattr(owner, alias, getattr(module, name))
        elif hasattr(owner, name):
            setattr(owner, alias, getattr(owner, name))
            by_class.setdefault(owner, {})[alias] = name
        else:
            setattr(owner, alias, _instance_attribute(name))
    for owner, names in by_class.items():
        _honor_overrides(owner, names)


def _instance_attribute(name: str) -> property:
    """Return a property that forwards to the attribute `name`, which exists only on instances."""
    return property(attrgetter(name), lambda instance, value: setattr(instance, name, value))


def _honor_overrides(base: Any, names: dict[str, str]) -> None:
    """Make a subclass that overrides a method under its former name override the current name too."""

    def init_subclass(subclass: Any, /, **kwargs: Any) -> None:
        super(base, subclass).__init_subclass__(**kwargs)
        for former, current in names.items():
            if former in vars(subclass) and current not in vars(subclass):
                setattr(subclass, current, vars(subclass)[former])

    base.__init_subclass__ = classmethod(init_subclass)
