"""The names that a release had, and what they are called now."""

from typing import Final

#: Former name of a package -> its current name. Its modules have moved with it, except for those in `MOVED`.
MOVED_PACKAGES: Final = {
    "client.former_names": "cluster.former_names",
}

#: Former name of a module -> its current name.
MOVED: Final = {
    "client.accumulator": "client.producer.accumulator",
    "client.admin.balance": "cluster.metadata.replica_plans",
    "client.admin_acls": "client.admin.acls",
    "client.admin_calls": "client.admin.calls",
    "client.admin_cluster": "client.admin.cluster",
    "client.admin_features": "client.admin.features",
    "client.admin_groups": "client.admin.groups",
    "client.admin_quotas": "client.admin.quotas",
    "client.admin_transactions": "client.admin.transactions",
    "client.admin_users": "client.admin.users",
    "client.cli.absence": "client.cli.records.deleted_topics",
    "client.cli.acl_commands": "client.cli.acl.run",
    "client.cli.acl_rules": "client.cli.acl.rules",
    "client.cli.cat": "client.cli.records.cat",
    "client.cli.cat_commands": "client.cli.records.run_cat",
    "client.cli.cluster.health": "client.admin.health",
    "client.cli.cluster_commands": "client.cli.cluster.run",
    "client.cli.consume": "client.cli.records.consume",
    "client.cli.consume_command": "client.cli.records.run_consume",
    "client.cli.feature_commands": "client.cli.feature.run",
    "client.cli.group_commands": "client.cli.group.run",
    "client.cli.group_view": "client.cli.group.view",
    "client.cli.guarantee": "client.reports.guarantee",
    "client.cli.local": "client.local_cluster",
    "client.cli.offset_search": "client.offset_search",
    "client.cli.position": "client.positions",
    "client.cli.produce": "client.cli.records.produce",
    "client.cli.produce_command": "client.cli.records.run_produce",
    "client.cli.quota_commands": "client.cli.quota.run",
    "client.cli.record_format": "client.cli.records.record_format",
    "client.cli.standard_input": "client.cli.records.standard_input",
    "client.cli.topic.guarantee": "client.reports.guarantee",
    "client.cli.topic_commands": "client.cli.topic.run",
    "client.cli.topic_view": "client.cli.topic.view",
    "client.cli.transaction_commands": "client.cli.transaction.run",
    "client.cli.transaction_view": "client.cli.transaction.view",
    "client.cli.user_commands": "client.cli.user.run",
    "client.cluster": "client.network.client",
    "client.connection": "client.network.connection",
    "client.fetch_loop": "client.consumer.fetch_loop",
    "client.fetched": "client.consumer.fetched",
    "client.fetcher": "client.consumer.fetcher",
    "client.group.attendance": "client.group.poll_timer",
    "client.metadata": "client.network.metadata",
    "client.partitioner": "client.producer.partitioner",
    "client.record_reader": "client.consumer.record_reader",
    "client.retry": "client.network.retry",
    "client.subscription": "client.consumer.subscription",
    "client.transaction_session": "client.producer.transaction_session",
    "client.transactions": "client.producer.transactions",
    "cluster.await_shared": "cluster.tasks.await_shared",
    "cluster.backoff": "cluster.tasks.backoff",
    "cluster.controller_status": "cluster.metadata.controller_status",
    "cluster.eviction": "cluster.structures.bounded_dicts",
    "cluster.metrics": "cluster.diagnostics.metrics",
    "cluster.outage": "cluster.diagnostics.outage",
    "cluster.printable": "cluster.diagnostics.printable",
    "cluster.rate_limited_log": "cluster.diagnostics.rate_limited_log",
    "cluster.replica_plans": "cluster.metadata.replica_plans",
    "cluster.single_flight": "cluster.tasks.single_flight",
    "cluster.steps": "cluster.tasks.steps",
    "cluster.topic_names": "cluster.metadata.topic_names",
    "cluster.turns": "cluster.tasks.turns",
    "cluster.value_class": "cluster.structures.value_class",
    "cluster.wakeup": "cluster.tasks.wakeup",
    "node.container_topics": "node.container.topics",
    "node.keeper": "node.testing.cluster_process",
}

#: A package that has taken the name of a module -> the current name of that module.
REPLACED_BY_PACKAGE: Final = {
    "client.admin": "client.admin.admin",
    "client.cli.acl": "client.cli.acl.command",
    "client.cli.cluster": "client.cli.cluster.command",
    "client.cli.feature": "client.cli.feature.command",
    "client.cli.group": "client.cli.group.command",
    "client.cli.quota": "client.cli.quota.command",
    "client.cli.topic": "client.cli.topic.command",
    "client.cli.transaction": "client.cli.transaction.command",
    "client.cli.user": "client.cli.user.command",
    "client.consumer": "client.consumer.consumer",
    "client.producer": "client.producer.producer",
}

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
