"""A broker of a cluster with many topics, ACLs, users and quotas."""

import asyncio
from dataclasses import replace

from broker.network.limits import ConnectionLimits
from cluster.errors import KafkaError
from cluster.metadata.commands import Stamp
from cluster.metadata.releases import CURRENT
from cluster.metadata.results import CommandFailed
from cluster.security.acls import AclOperation, AclResourceType, PatternType
from cluster.security.principals import user
from cluster.security.quotas import QuotaEntity, QuotaPart
from cluster.security.scram import ScramCredential, ScramMechanism
from controller.decision import Context
from controller.machine import decide
from tests.unit.broker.api.guards.guarded import GuardedBroker, entry
from tests.unit.broker.api.guards.requests import TOPIC
from tests.unit.broker.api.rig import cluster_image, partition_image
from tests.unit.broker.network.wire_rig import Client


def name_of(number):
    """Half of the names are hidden from the user `half`."""
    return f"{'ab'[number % 2]}{number}"


class LargeCluster(GuardedBroker):
    """A broker of a cluster with `size` topics, partitions of one topic, ACLs, users and quotas."""

    async def grow(self, size):
        self.partition.log.config = replace(self.partition.log.config, max_message_bytes=1 << 20)
        await self.start()
        names = [name_of(number) for number in range(size)]
        self.topics |= {name: [partition_image(replicas=(1,))] for name in names}
        self.topics[TOPIC] = [partition_image(replicas=(1,))] * size
        rights = [
            entry("half", AclOperation.ALL, kind, prefix, pattern_type=PatternType.PREFIXED)
            for kind in (AclResourceType.TOPIC, AclResourceType.GROUP, AclResourceType.TRANSACTIONAL_ID)
            for prefix in ("a", "orders", "billing", "copier")
        ]
        others = [entry("other", AclOperation.READ, AclResourceType.TOPIC, name) for name in names]
        credential = ScramCredential(salt=b"s", stored_key=b"k", server_key=b"k", iterations=4096)
        self.show(
            replace(
                cluster_image(self.topics, topic_configs={name: {"retention.ms": "1"} for name in names}),
                features={"share.version": 1},
                acls=frozenset((*rights, *others)),
                scram_credentials={(name, ScramMechanism.SCRAM_SHA_256): credential for name in names},
                client_quotas={
                    QuotaEntity(parts=(QuotaPart(kind="user", name=name),)): {"producer_byte_rate": 1.0}
                    for name in names
                },
            )
        )
        self.controller.submit = self._decide
        return self

    async def _decide(self, command, timeout_ms, *, wait_applied=False):
        await asyncio.sleep(0)
        stamp = Stamp(wall_ms=0, seed=bytes(16), rules=CURRENT.rules)
        result = decide(Context(image=self.controller.image, stamp=stamp, index=1), command).result
        await asyncio.sleep(0)
        if isinstance(result, CommandFailed):
            raise KafkaError(result.error_code, result.message)
        return result

    async def exchange(self, who, frame, turns=20_000):
        """Send a request over a new connection, and return the response's frame, or None if there is none."""
        client = Client(ConnectionLimits(request_bytes=1 << 24, queued_bytes=1 << 24), table=self.table)
        client.connection.admit(user(who))
        client.send(frame)
        for turn in range(1, turns):
            if client.transport.written or client.transport.closed:
                return client.received[4:] or None
            self._refuse_transactions()
            if turn % 2000 == 0:
                self.clock.advance(10_000)
            await asyncio.sleep(0)
        client.lose()
        return None
