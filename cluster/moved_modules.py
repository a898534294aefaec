"""Keeps the former names of moved modules working: those of the client, and those that run with `python -m`.

A former name gives the same module object as the new one, so classes and exceptions are identical under both.
"""

import sys
from collections.abc import Callable
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any, Final

#: Former name -> new name.
MOVED: Final = {
    "client.accumulator": "client.producer.accumulator",
    "client.admin": "client.admin.admin",
    "client.admin.balance": "cluster.replica_plans",
    "client.admin_acls": "client.admin.acls",
    "client.admin_calls": "client.admin.calls",
    "client.admin_cluster": "client.admin.cluster",
    "client.admin_features": "client.admin.features",
    "client.admin_groups": "client.admin.groups",
    "client.admin_quotas": "client.admin.quotas",
    "client.admin_transactions": "client.admin.transactions",
    "client.admin_users": "client.admin.users",
    "client.cli.absence": "client.cli.records.deleted_topics",
    "client.cli.acl": "client.cli.acl.command",
    "client.cli.acl_commands": "client.cli.acl.run",
    "client.cli.acl_rules": "client.cli.acl.rules",
    "client.cli.cat": "client.cli.records.cat",
    "client.cli.cat_commands": "client.cli.records.run_cat",
    "client.cli.cluster": "client.cli.cluster.command",
    "client.cli.cluster.health": "client.admin.health",
    "client.cli.cluster_commands": "client.cli.cluster.run",
    "client.cli.consume": "client.cli.records.consume",
    "client.cli.consume_command": "client.cli.records.run_consume",
    "client.cli.feature": "client.cli.feature.command",
    "client.cli.feature_commands": "client.cli.feature.run",
    "client.cli.group": "client.cli.group.command",
    "client.cli.group_commands": "client.cli.group.run",
    "client.cli.group_view": "client.cli.group.view",
    "client.cli.guarantee": "client.reports.guarantee",
    "client.cli.local": "client.local_cluster",
    "client.cli.offset_search": "client.offset_search",
    "client.cli.position": "client.positions",
    "client.cli.produce": "client.cli.records.produce",
    "client.cli.produce_command": "client.cli.records.run_produce",
    "client.cli.quota": "client.cli.quota.command",
    "client.cli.quota_commands": "client.cli.quota.run",
    "client.cli.record_format": "client.cli.records.record_format",
    "client.cli.standard_input": "client.cli.records.standard_input",
    "client.cli.topic": "client.cli.topic.command",
    "client.cli.topic.guarantee": "client.reports.guarantee",
    "client.cli.topic_commands": "client.cli.topic.run",
    "client.cli.topic_view": "client.cli.topic.view",
    "client.cli.transaction": "client.cli.transaction.command",
    "client.cli.transaction_commands": "client.cli.transaction.run",
    "client.cli.transaction_view": "client.cli.transaction.view",
    "client.cli.user": "client.cli.user.command",
    "client.cli.user_commands": "client.cli.user.run",
    "client.cluster": "client.network.client",
    "client.connection": "client.network.connection",
    "client.consumer": "client.consumer.consumer",
    "client.fetch_loop": "client.consumer.fetch_loop",
    "client.fetched": "client.consumer.fetched",
    "client.fetcher": "client.consumer.fetcher",
    "client.group.attendance": "client.group.poll_timer",
    "client.metadata": "client.network.metadata",
    "client.partitioner": "client.producer.partitioner",
    "client.producer": "client.producer.producer",
    "client.record_reader": "client.consumer.record_reader",
    "client.retry": "client.network.retry",
    "client.subscription": "client.consumer.subscription",
    "client.transaction_session": "client.producer.transaction_session",
    "client.transactions": "client.producer.transactions",
    "node.container_topics": "node.container.topics",
    "node.keeper": "node.testing.cluster_process",
}

#: "blumfeld." where the packages are installed, "" in a checkout.
PACKAGE_PREFIX: Final = __name__.removesuffix("cluster.moved_modules")


def install() -> None:
    """Let `import` find the former names. Each package with moved modules calls this."""
    if _FINDER not in sys.meta_path:
        sys.meta_path.append(_FINDER)


def former_attributes(package: str) -> Callable[[str], Any]:
    """Return a module `__getattr__` for a package that replaced a module of the same name."""

    def attribute(name: str) -> Any:
        # `from package import submodule` calls this first, so do not import the moved module for it.
        if (name.startswith("__") and name != "__all__") or find_spec(f"{package}.{name}") is not None:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        module = import_module(_new_name(package))
        if name == "__all__":
            return [each for each in vars(module) if not each.startswith("_")]
        return getattr(module, name)

    return attribute


def _new_name(former: str) -> str:
    return PACKAGE_PREFIX + MOVED[former.removeprefix(PACKAGE_PREFIX)]


class _Finder:
    """The finder and loader of the former names. Python tries it after all other finders."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if name.startswith(PACKAGE_PREFIX) and name.removeprefix(PACKAGE_PREFIX) in MOVED:
            return ModuleSpec(name, self)  # type: ignore[arg-type]
        return None

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(_new_name(module.__name__))

    def get_code(self, name: str) -> CodeType | None:
        """Return the code of the moved module, which `python -m` needs."""
        spec = find_spec(_new_name(name))
        assert spec is not None, "every new name exists"
        code: CodeType | None = getattr(spec.loader, "get_code")(spec.name)  # noqa: B009
        return code


_FINDER: Final = _Finder()
