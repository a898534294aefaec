"""The blocking admin client."""

from collections.abc import Mapping

from client.admin import admin
from client.admin.signatures import check_arguments
from client.config import Setting
from client.sync.facade import Facade, blocking


class Admin(Facade[admin.Admin]):
    """See `blumfeld.Admin`."""

    def __init__(self, config: Mapping[str, Setting] | None = None, /, **settings: Setting) -> None:
        merged = {**(config or {}), **settings}
        super().__init__(lambda: admin.Admin(merged), "admin")

    def close(self) -> None:
        """Close the client and stop its thread. Idempotent."""
        self._close(admin.Admin.close)

    describe_cluster = blocking(check_arguments(admin.Admin.describe_cluster))
    describe_quorum = blocking(check_arguments(admin.Admin.describe_quorum))
    describe_history = blocking(check_arguments(admin.Admin.describe_history))
    unregister_broker = blocking(check_arguments(admin.Admin.unregister_broker))
    describe_features = blocking(check_arguments(admin.Admin.describe_features))
    update_features = blocking(check_arguments(admin.Admin.update_features))
    describe_log_dirs = blocking(check_arguments(admin.Admin.describe_log_dirs))
    give_up_damaged = blocking(check_arguments(admin.Admin.give_up_damaged))
    describe_user_scram_credentials = blocking(check_arguments(admin.Admin.describe_user_scram_credentials))
    alter_user_scram_credentials = blocking(check_arguments(admin.Admin.alter_user_scram_credentials))
    create_acls = blocking(check_arguments(admin.Admin.create_acls))
    describe_acls = blocking(check_arguments(admin.Admin.describe_acls))
    delete_acls = blocking(check_arguments(admin.Admin.delete_acls))
    describe_client_quotas = blocking(check_arguments(admin.Admin.describe_client_quotas))
    alter_client_quotas = blocking(check_arguments(admin.Admin.alter_client_quotas))
    elect_leaders = blocking(check_arguments(admin.Admin.elect_leaders))
    alter_partition_reassignments = blocking(check_arguments(admin.Admin.alter_partition_reassignments))
    list_partition_reassignments = blocking(check_arguments(admin.Admin.list_partition_reassignments))
    create_topics = blocking(check_arguments(admin.Admin.create_topics))
    create_topic = blocking(check_arguments(admin.Admin.create_topic))
    delete_topics = blocking(check_arguments(admin.Admin.delete_topics))
    list_topics = blocking(check_arguments(admin.Admin.list_topics))
    describe_topics = blocking(check_arguments(admin.Admin.describe_topics))
    wait_for_topic = blocking(check_arguments(admin.Admin.wait_for_topic))
    create_partitions = blocking(check_arguments(admin.Admin.create_partitions))
    describe_configs = blocking(check_arguments(admin.Admin.describe_configs))
    alter_configs = blocking(check_arguments(admin.Admin.alter_configs))
    list_offsets = blocking(check_arguments(admin.Admin.list_offsets))
    delete_records = blocking(check_arguments(admin.Admin.delete_records))
    list_groups = blocking(check_arguments(admin.Admin.list_groups))
    list_transactions = blocking(check_arguments(admin.Admin.list_transactions))
    describe_transactions = blocking(check_arguments(admin.Admin.describe_transactions))
    describe_producers = blocking(check_arguments(admin.Admin.describe_producers))
    find_hanging_transactions = blocking(check_arguments(admin.Admin.find_hanging_transactions))
    abort_transaction = blocking(check_arguments(admin.Admin.abort_transaction))
    fence_producers = blocking(check_arguments(admin.Admin.fence_producers))
    describe_groups = blocking(check_arguments(admin.Admin.describe_groups))
    delete_groups = blocking(check_arguments(admin.Admin.delete_groups))
    list_group_offsets = blocking(check_arguments(admin.Admin.list_group_offsets))
    alter_group_offsets = blocking(check_arguments(admin.Admin.alter_group_offsets))
    delete_group_offsets = blocking(check_arguments(admin.Admin.delete_group_offsets))
    remove_members = blocking(check_arguments(admin.Admin.remove_members))
    group_lag = blocking(check_arguments(admin.Admin.group_lag))
    list_share_group_offsets = blocking(check_arguments(admin.Admin.list_share_group_offsets))
    alter_share_group_offsets = blocking(check_arguments(admin.Admin.alter_share_group_offsets))
    delete_share_group_offsets = blocking(check_arguments(admin.Admin.delete_share_group_offsets))
    add_voter = blocking(check_arguments(admin.Admin.add_voter))
    list_broker_offsets = blocking(check_arguments(admin.Admin.list_broker_offsets))
    open = blocking(check_arguments(admin.Admin.open))
    remove_voter = blocking(check_arguments(admin.Admin.remove_voter))
    prefer_current_broker = blocking(check_arguments(admin.Admin.prefer_current_broker))
