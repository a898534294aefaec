"""The clients of `client/`, on the simulated clock and network."""

from client.config import client_config, consumer_config, producer_config, share_consumer_config
from client.consumer.consumer import Consumer
from client.network.client import Cluster
from client.producer.producer import Producer
from client.share.consumer import ShareConsumer
from tests.sim.simulator.host import SimClock, SimRng
from tests.sim.simulator.world import bootstrap
from tools.copying.calls import BackupAdmin

_CONFIGS = {
    BackupAdmin: client_config,
    Producer: producer_config,
    Consumer: consumer_config,
    ShareConsumer: share_consumer_config,
}


def connect(world, random, kind, **settings):
    """A setting has underscores for dots."""
    settings = {name.replace("_", "."): each for name, each in settings.items()}
    settings.setdefault("bootstrap.servers", ",".join(map(str, bootstrap(world.prefix))))
    rng = SimRng(random.randrange(1 << 30))
    return kind(settings, cluster=Cluster(_CONFIGS[kind](settings), clock=SimClock(world.loop), rng=rng))
