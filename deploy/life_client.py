"""Runs inside a container of `deploy.lives`, with the arguments LABEL and the number of brokers.

It writes LABEL to each partition of the old topic, reads that topic in a new group, and lets a broker create a topic.
It prints the records by partition, and the new topic's min.insync.replicas and number of partitions.
"""

import asyncio
import json
import sys
import uuid

from blumfeld import Admin, ConfigResource, Consumer, NewTopic, Producer, ResourceType

SERVERS = {"bootstrap.servers": "kafka-1:9092"}
#: The caller looks for a cure, and tries again.
ATTEMPT_S = 15


async def main(label: str, brokers: int) -> None:
    name = uuid.uuid4().hex
    async with asyncio.timeout(ATTEMPT_S), Admin(SERVERS) as admin, Producer(SERVERS) as producer:
        assert len((await admin.describe_cluster()).brokers) == brokers, "a broker is missing"
        # Each broker has the only replica of one partition.
        await admin.create_topics([NewTopic(name="old", partitions=brokers, replication_factor=1)])
        for partition in range(brokers):
            await (await producer.send("old", label, key=name, partition=partition))
        await (await producer.send(name, label))
        resource = ConfigResource(ResourceType.TOPIC, name)
        (minimum,) = (await admin.describe_configs([resource], names=["min.insync.replicas"]))[resource]
        topics = await admin.describe_topics(["old", name])
        defaults = [int(minimum.value), len(topics[name].partitions)]
        print(
            json.dumps({"id": topics["old"].topic_id.hex(), "records": await read(name, brokers), "defaults": defaults})
        )


async def read(name: str, partitions: int) -> list[list[str]]:
    """Read each partition up to the record with the key `name`."""
    records, unread = [[] for _ in range(partitions)], partitions
    async with Consumer(SERVERS, group_id=name, auto_offset_reset="earliest") as consumer:
        consumer.subscribe(["old"])
        async for record in consumer:
            records[record.partition].append(record.value.decode())
            unread -= record.key == name.encode()
            if not unread:
                break
    return records


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], int(sys.argv[2])))
