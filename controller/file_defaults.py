"""Makes the cluster's defaults follow the files of the brokers that set blumfeld.cluster.defaults. No I/O.

Such a default is stored as a cluster-wide dynamic config, so that all nodes use one value. FILE_DEFAULTS lists the keys
that follow the files. A key that a client sets leaves that list, and a key that a client removes returns to it.
"""

from collections.abc import Collection, Mapping

from cluster.config.keys import FILE_DEFAULTS
from cluster.metadata.releases import V0_10
from controller.decision import MIN_INSYNC_REPLICAS, UNCLEAN_ELECTION, Context


def after_broker_start(context: Context, old: Mapping[str, str], broker_id: int) -> dict[str, str]:
    """Return the cluster-wide config that replaces `old` when this broker enters service."""
    if not (passed := _values_of_files(context, broker_id)):
        return dict(old)
    # A key ends when no broker passes it on any more, but the cluster always has a min.insync.replicas.
    wanted = dict.fromkeys(sorted(_listed(old) - {MIN_INSYNC_REPLICAS})) | passed
    keys = _listed(old) | (wanted.keys() - old.keys())
    if FILE_DEFAULTS not in old:
        # Stored metadata may have values that were copied from files without a list of their keys.
        keys |= {key for key, value in wanted.items() if old.get(key, "").strip().lower() == value}
        if not context.image.topics and old.get(MIN_INSYNC_REPLICAS) == str(context.stamp.min_insync_replicas):
            keys |= wanted.keys() & {MIN_INSYNC_REPLICAS}
    return _with_values(old, wanted, keys)


def after_client_change(
    context: Context, old: Mapping[str, str], new: Mapping[str, str], requested: Collection[str]
) -> dict[str, str]:
    """Return the cluster-wide config after a client has changed it to `new`, by a request that named these keys."""
    if FILE_DEFAULTS not in old or context.stamp.rules < V0_10.rules:
        return dict(new)
    removed = {key: value for key, value in _values_of_files(context).items() if key not in new}
    return _with_values(new, removed, _listed(old).difference(requested) | removed.keys())


def _values_of_files(context: Context, starting_id: int | None = None) -> dict[str, str | None]:
    """Return the safest value that a broker in service has for each key, or None if no such file has the key."""
    if context.stamp.rules < V0_10.rules:
        return {}
    texts: dict[str, list[str | None]] = {}
    for broker in context.image.brokers.values():
        if not broker.setup:
            continue
        for each in broker.setup.defaults:
            # The absence of a broker must neither weaken what a write needs, nor give up that broker's records.
            is_protection = each.key == MIN_INSYNC_REPLICAS or (each.key, each.value) == (UNCLEAN_ELECTION, "false")
            if not broker.fenced or broker.broker_id == starting_id or is_protection:
                texts.setdefault(each.key, []).append(each.value)
    if MIN_INSYNC_REPLICAS in texts:
        texts[MIN_INSYNC_REPLICAS].append(str(context.stamp.min_insync_replicas))
    return {key: _safest(context, key, values) if any(values) else None for key, values in texts.items()}


def _safest(context: Context, key: str, values: Collection[str | None]) -> str:
    """None stands for a file that leaves the key to the controller."""
    if key == UNCLEAN_ELECTION:
        is_forbidden = "false" in values or (None in values and not context.stamp.unclean_leader_election_enable)
        return "false" if is_forbidden else "true"
    return str(max(int(each) for each in values if each))


def _listed(config: Mapping[str, str]) -> set[str]:
    return set(filter(None, config.get(FILE_DEFAULTS, "").split(",")))


def _with_values(config: Mapping[str, str], wanted: Mapping[str, str | None], keys: set[str]) -> dict[str, str]:
    merged = {**config, **{key: wanted[key] for key in wanted if key in keys}, FILE_DEFAULTS: ",".join(sorted(keys))}
    return {key: value for key, value in merged.items() if value is not None}
