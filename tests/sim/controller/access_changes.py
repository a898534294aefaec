"""An administrator changes ACLs and quotas under faults, while users log in to every broker, write and read.

A broker may decide by any committed metadata that is at least as new as what its node had when the request was sent.

- A1 an acknowledged change has been committed, and nothing is committed that was not requested
- A2 a broker allows and denies what the model does, and stores no denied record
- A3 a broker throttles a producer by the most specific quota, and not without one
- A4 once the faults are over, every broker serves every user with the newest metadata
"""

import asyncio
import random
from collections import Counter
from contextlib import suppress
from dataclasses import asdict, replace
from itertools import count

from broker.quotas.token_bucket import BURST_MS
from client.admin.users import NewScramCredential
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition
from cluster.records.record import NewRecord, build_batch
from cluster.security.acls import Acl, AclFilter, AclOperation, AclResourceType, PatternType, Permission
from cluster.security.quotas import CLIENT_ID, PRODUCER_BYTE_RATE, USER
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tests.sim.scenario import NODES, PASSWORD
from tests.sim.simulator.clients import NAMES_ONLY, create_topics
from tests.sim.simulator.loop import Violation
from tests.sim.simulator.real_clients import connect
from tests.sim.simulator.world import LOGIN_PORT
from tools.copying.calls import BackupAdmin

_TOPICS = ("guarded-a", "guarded-b")
_MECHANISMS = {"alice": "PLAIN", "bob": "SCRAM-SHA-512"}
_PATTERNS = (*((name, PatternType.LITERAL) for name in (*_TOPICS, "*")), ("guarded", PatternType.PREFIXED))
_RATES = (None, None, 4000.0, 8000.0)
_VALUE_BYTES = 4000
#: The other bytes of a produce request, at most.
_OVERHEAD_BYTES = 200


def is_allowed(acls, user, operation, topic, *, without_acls):
    """The model of the authorizer."""
    of_topic = [acl for acl in acls if acl.resource_name in (topic, "*") or acl.pattern_type is PatternType.PREFIXED]
    permissions = {
        acl.permission
        for acl in of_topic
        if acl.principal in (f"User:{user}", "User:*") and acl.operation in (operation, AclOperation.ALL)
    }
    return permissions == {Permission.ALLOW} if of_topic else without_acls


def entities_of(user):
    """The model of the quotas: the entities that match a user, whose client id is the same, by precedence."""
    return ((CLIENT_ID, user), (USER, user)), ((USER, user),), ((USER, None),), ((CLIENT_ID, user),)


def _quotas(image):
    return {
        tuple((part.kind, part.name or None) for part in entity.parts): limits[PRODUCER_BYTE_RATE]
        for entity, limits in image.client_quotas.items()
    }


class AccessChanges:
    def __init__(self, world, workload):
        self._world, self._workload = world, workload
        self._random = random.Random(world.scenario.seed)
        self._without_acls = world.scenario.properties["allow.everyone.if.no.acl.found"] == "true"
        #: All committed images, oldest first.
        self._images = [world.observer.image]
        #: The ACLs with whether they are to exist, and the quota entities with their rates.
        self._requested = set()
        #: The highest metadata offset that any broker process of each node was seen to have.
        self._known_offsets = Counter()
        #: The known offset at the last checked request, by user and node.
        self._checked_offsets = Counter()
        self._serial_numbers = count()
        self._denied_values = set()
        self._users = []

    def start(self):
        self._world.observer.image_listeners.append(self._on_image)
        client, process = self._workload.client()
        self._administrator = self._world.act(self._administer(client), "administrator", process)
        self._is_calm = False

    async def calm(self):
        self._is_calm = True

    async def finish(self, timeout_s):
        """A4."""
        world = self._world
        if not await world.wait_for(self._administrator.done, timeout_s):
            raise Violation(f"A4: the administrator still waits {timeout_s} s after all faults")
        offset = world.observer.image.offset
        pairs = [(user, node) for user in _MECHANISMS for node in NODES]
        if not await world.wait_for(lambda: all(self._checked_offsets[each] >= offset for each in pairs), timeout_s):
            raise Violation(f"A4: the metadata has the offset {offset}, but users got {self._checked_offsets}")
        for task in self._users:
            task.cancel()
        for topic in _TOPICS:
            log = world.observer.committed.get(TopicIdPartition(world.observer.image.topic_ids[topic], 0))
            if log is not None and any(value in batch for batch in log.batches for value in self._denied_values):
                raise Violation(f"A2: a denied record is stored in {topic}")

    def _on_image(self, old, image):
        self._images.append(image)
        before, after = _quotas(old), _quotas(image)
        changes = {(acl, acl in image.acls) for acl in set(old.acls) ^ set(image.acls)}
        changes |= {(entity, after.get(entity)) for entity, _ in before.items() ^ after.items()}
        if unrequested := changes - self._requested:
            raise Violation(f"A1: nobody has requested {unrequested}")

    def _images_from(self, offset):
        return [image for image in self._images if image.offset >= offset]

    # The administrator.

    async def _administer(self, client):
        world = self._world
        admin = connect(world, self._random, BackupAdmin, request_timeout_ms=1500)
        await create_topics(client, [replace(world.scenario.topics[0], name=name, partitions=1) for name in _TOPICS])
        results = None
        while results != {"bob": None}:
            with suppress(KafkaError):
                results = await admin.alter_user_scram_credentials([NewScramCredential(user="bob", password=PASSWORD)])
        for user in _MECHANISMS:
            _, process = self._workload.client()
            self._users += [world.act(self._use(user, node), user, process) for node in NODES]
        while not self._is_calm:
            with suppress(KafkaError):
                await self._random.choice((self._change_acl, self._change_quota))(admin)
            await asyncio.sleep(self._random.uniform(0.05, 0.8))

    async def _change_acl(self, admin):
        rng, image = self._random, self._world.observer.image
        is_new = len(image.acls) < rng.randint(1, 5)
        name, pattern_type = rng.choice(_PATTERNS)
        new = Acl(
            resource_type=AclResourceType.TOPIC,
            resource_name=name,
            pattern_type=pattern_type,
            principal=f"User:{rng.choice((*_MECHANISMS, '*'))}",
            host="*",
            operation=rng.choice((AclOperation.READ, AclOperation.WRITE, AclOperation.ALL)),
            permission=rng.choice((Permission.ALLOW, Permission.ALLOW, Permission.DENY)),
        )
        acl = new if is_new else rng.choice(sorted(image.acls))
        self._requested.add((acl, is_new))
        change, item = (admin.create_acls, acl) if is_new else (admin.delete_acls, AclFilter(**asdict(acl)))
        if not isinstance((await change([item], timeout_ms=3000))[item], KafkaError):
            self._world.observer.count("ACLs changed")
            if not any((acl in each.acls) == is_new for each in self._images_from(image.offset)):
                raise Violation(f"A1: the change of {acl} was acknowledged, but not committed")

    async def _change_quota(self, admin):
        rng, offset = self._random, self._world.observer.image.offset
        entity, rate = rng.choice(entities_of(rng.choice(list(_MECHANISMS)))), rng.choice(_RATES)
        self._requested.add((entity, rate))
        await admin.alter_client_quotas(dict(entity), {PRODUCER_BYTE_RATE: rate}, timeout_ms=3000)
        if not any(_quotas(each).get(entity) == rate for each in self._images_from(offset)):
            raise Violation(f"A1: the rate {rate} of {entity} was acknowledged, but not committed")

    # The users.

    async def _use(self, user, node):
        """Send one request at a time, each with a full token bucket unless the last one failed."""
        cluster, is_rested = self._log_in(user, node), True
        while True:
            await asyncio.sleep(self._random.uniform(BURST_MS / 1000, 0.8))
            try:
                if cluster.ready_connection(node) is None:
                    await cluster.refresh(cluster.deadline(1500))
                connection = await cluster.connection(node)
                if (running := self._world.machines[node].running.get("broker")) is not None:
                    self._known_offsets[node] = max(self._known_offsets[node], running.server.image.offset)
                offset, topic = self._known_offsets[node], self._random.choice(_TOPICS)
                if self._random.random() < 0.5:
                    await self._read(connection, user, topic, offset)
                else:
                    await self._write(connection, user, topic, offset, is_rested=is_rested)
                    is_rested = True
                self._checked_offsets[user, node] = offset
            except KafkaError:
                is_rested = False

    def _log_in(self, user, node):
        return connect(
            self._world,
            self._random,
            BackupAdmin,
            bootstrap_servers=f"node-{node}:{LOGIN_PORT}",
            client_id=user,
            security_protocol="SASL_PLAINTEXT",
            sasl_mechanism=_MECHANISMS[user],
            sasl_username=user,
            sasl_password=PASSWORD,
        ).cluster

    async def _read(self, connection, user, topic, offset):
        request = FetchRequest(topics=[FetchTopic(topic=topic, partitions=[FetchPartition(partition_max_bytes=1)])])
        response = await connection.call(request, version_max=NAMES_ONLY)
        self._check_access(user, AclOperation.READ, topic, response.responses[0].partitions[0].error_code, offset)

    async def _write(self, connection, user, topic, offset, *, is_rested):
        value = b"%0*d" % (_VALUE_BYTES, next(self._serial_numbers))
        batch = build_batch([NewRecord(key=None, value=value, timestamp=0, headers=())])
        data = TopicProduceData(name=topic, partition_data=[PartitionProduceData(index=0, records=batch)])
        request, sent_s = ProduceRequest(acks=-1, timeout_ms=500, topic_data=[data]), self._world.loop.time()
        response = await connection.call(request, version_max=NAMES_ONLY)
        code = response.responses[0].partition_responses[0].error_code
        if code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
            self._denied_values.add(value)
        self._check_access(user, AclOperation.WRITE, topic, code, offset)
        if is_rested:
            self._check_throttle(user, response.throttle_time_ms, 1000 * (self._world.loop.time() - sent_s), offset)
        await asyncio.sleep(response.throttle_time_ms / 1000)

    def _check_access(self, user, operation, topic, code, offset):
        """A2."""
        was_allowed, images = code != ErrorCode.TOPIC_AUTHORIZATION_FAILED, self._images_from(offset)
        self._world.observer.count(f"access {'allowed' if was_allowed else 'denied'}")
        expected = {is_allowed(each.acls, user, operation, topic, without_acls=self._without_acls) for each in images}
        if was_allowed not in expected:
            raise Violation(f"A2: {user} got {ErrorCode(code).name} for {operation.name} on {topic}: {images[0].acls}")

    def _check_throttle(self, user, throttle_ms, elapsed_ms, offset):
        """A3."""

        def fits(rate):
            if rate is None:
                return throttle_ms == 0
            low_ms, high_ms = (1000 * (_VALUE_BYTES + extra) / rate - BURST_MS for extra in (0, _OVERHEAD_BYTES))
            return low_ms - elapsed_ms <= throttle_ms <= high_ms

        quotas = map(_quotas, self._images_from(offset))
        rates = {next((each[entity] for entity in entities_of(user) if entity in each), None) for each in quotas}
        self._world.observer.count("writes throttled" if throttle_ms else "writes not throttled")
        if not any(map(fits, rates)):
            raise Violation(f"A3: {user} was throttled for {throttle_ms} ms, with a quota among {rates}")
