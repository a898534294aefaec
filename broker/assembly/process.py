"""What a broker has before it knows its cluster: the seams, the settings, and the state that all stages share."""

from collections.abc import Coroutine, Iterator
from typing import Any

from broker.api.guards.access import access_control_of
from broker.clocks import AgreedClock
from broker.log.reserve import DiskReserve
from broker.maintenance.disk_watchdog import DiskWatchdog
from broker.metadata.link.addresses import ControllerAddresses
from broker.metadata.live_properties import LiveProperties
from broker.quotas.backpressure import Backpressure
from broker.quotas.client_quotas import ClientQuotas
from broker.replication.storage_health import StorageHealth
from broker.replication.topic_configs import TopicConfigs
from broker.tiering.cache import ObjectCache
from cluster.bucket.bucket import Bucket
from cluster.config.node import NodeConfig
from cluster.seams import Disk, Net, Rng, Spawner
from cluster.tasks.wakeup import Wakeup

#: The background tasks of a stage, each with its name.
Tasks = Iterator[tuple[str, Coroutine[Any, Any, None]]]


class BrokerProcess:
    def __init__(
        self,
        *,
        config: NodeConfig,
        live: LiveProperties,
        net: Net,
        disk: Disk,
        clock: AgreedClock,
        views_due: Wakeup,
        rng: Rng,
        spawner: Spawner,
        storage: StorageHealth,
        bucket: Bucket | None,
    ) -> None:
        self.config = config
        self.properties = properties = config.properties
        self.live = live
        self.net = net
        self.disk = disk
        self.clock = clock
        #: Makes this broker exchange its view, which has its time, with the others.
        self.views_due = views_due
        self.rng = rng
        self.spawner = spawner
        self.storage = storage
        self.bucket = bucket
        self.objects = None if bucket is None else ObjectCache(bucket, clock, spawner)
        self.configs = TopicConfigs(properties, config.node_id)
        self.reserve = DiskReserve(disk, properties.integer("blumfeld.disk.reserve.bytes"))
        self.disk_watchdog = DiskWatchdog(disk, clock, properties.integer("blumfeld.disk.timeout.ms"))
        self.client_quotas = ClientQuotas()
        self.backpressure = Backpressure(disk.page_cache_bytes() // properties.integer("blumfeld.brokers"))
        #: None when no authorizer is configured.
        self.access = access_control_of(properties, clock)
        own = config.own_controller
        self.controllers = ControllerAddresses(config.voters, (*config.bootstrap_servers, *([own] if own else [])))
