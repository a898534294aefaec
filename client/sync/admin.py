"""The blocking admin client."""

from collections.abc import Mapping

from client.admin import admin
from client.config import Setting, merge_settings
from client.sync.facade import Facade, blocking


class Admin(Facade[admin.Admin]):
    """See `blumfeld.Admin`."""

    def __init__(self, config: Mapping[str, Setting] | None = None, /, **settings: Setting) -> None:
        merged = merge_settings(config, settings)
        super().__init__(lambda: admin.Admin(merged), "admin")

    def close(self) -> None:
        """Close the client and stop its thread. Idempotent."""
        self._close(admin.Admin.close)

    describe_cluster = blocking(admin.Admin.describe_cluster)
    describe_quorum = blocking(admin.Admin.describe_quorum)
    describe_history = blocking(admin.Admin.describe_history)
    check_access = blocking(admin.Admin.check_access)
    list_denials = blocking(admin.Admin.list_denials)
    unregister_broker = blocking(admin.Admin.unregister_broker)
    describe_features = blocking(admin.Admin.describe_features)
    update_features = blocking(admin.Admin.update_features)
    describe_log_dirs = blocking(admin.Admin.describe_log_dirs)
    give_up_damaged = blocking(admin.Admin.give_up_damaged)
    describe_user_scram_credentials = blocking(admin.Admin.describe_user_scram_credentials)
    alter_user_scram_credentials = blocking(admin.Admin.alter_user_scram_credentials)
    create_acls = blocking(admin.Admin.create_acls)
    describe_acls = blocking(admin.Admin.describe_acls)
    delete_acls = blocking(admin.Admin.delete_acls)
    describe_client_quotas = blocking(admin.Admin.describe_client_quotas)
    alter_client_quotas = blocking(admin.Admin.alter_client_quotas)
    elect_leaders = blocking(admin.Admin.elect_leaders)
    alter_partition_reassignments = blocking(admin.Admin.alter_partition_reassignments)
    list_partition_reassignments = blocking(admin.Admin.list_partition_reassignments)
    create_topics = blocking(admin.Admin.create_topics)
    create_topic = blocking(admin.Admin.create_topic)
    delete_topics = blocking(admin.Admin.delete_topics)
    list_topics = blocking(admin.Admin.list_topics)
    describe_topics = blocking(admin.Admin.describe_topics)
    wait_for_topic = blocking(admin.Admin.wait_for_topic)
    create_partitions = blocking(admin.Admin.create_partitions)
    describe_configs = blocking(admin.Admin.describe_configs)
    alter_configs = blocking(admin.Admin.alter_configs)
    list_offsets = blocking(admin.Admin.list_offsets)
    delete_records = blocking(admin.Admin.delete_records)
    list_groups = blocking(admin.Admin.list_groups)
    list_transactions = blocking(admin.Admin.list_transactions)
    describe_transactions = blocking(admin.Admin.describe_transactions)
    describe_producers = blocking(admin.Admin.describe_producers)
    find_hanging_transactions = blocking(admin.Admin.find_hanging_transactions)
    abort_transaction = blocking(admin.Admin.abort_transaction)
    fence_producers = blocking(admin.Admin.fence_producers)
    describe_groups = blocking(admin.Admin.describe_groups)
    delete_groups = blocking(admin.Admin.delete_groups)
    list_group_offsets = blocking(admin.Admin.list_group_offsets)
    alter_group_offsets = blocking(admin.Admin.alter_group_offsets)
    delete_group_offsets = blocking(admin.Admin.delete_group_offsets)
    remove_members = blocking(admin.Admin.remove_members)
    group_lag = blocking(admin.Admin.group_lag)
    list_share_group_offsets = blocking(admin.Admin.list_share_group_offsets)
    alter_share_group_offsets = blocking(admin.Admin.alter_share_group_offsets)
    delete_share_group_offsets = blocking(admin.Admin.delete_share_group_offsets)
    add_voter = blocking(admin.Admin.add_voter)
    list_broker_offsets = blocking(admin.Admin.list_broker_offsets)
    open = blocking(admin.Admin.open)
    remove_voter = blocking(admin.Admin.remove_voter)
    prefer_current_broker = blocking(admin.Admin.prefer_current_broker)
