"""A worker of the queue that api.py fills. Each job goes to one of the running workers."""

import os
import signal

from api import Job

from blumfeld import Json
from blumfeld.sync import ShareConsumer


def main() -> None:
    servers = os.environ.get("KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:19092,127.0.0.1:19093,127.0.0.1:19094")
    queue = os.environ.get("QUEUE", "jobs")
    with ShareConsumer(bootstrap_servers=servers, group_id=queue, value_deserializer=Json(Job)) as consumer:
        consumer.subscribe(queue)
        consumer.stop_on(signal.SIGTERM, signal.SIGINT)
        for record in consumer:
            try:
                # The end of the block accepts the job. An exception releases it for another attempt.
                with record:
                    if record.value is not None:
                        print(f"{record.value.number} squared is {record.value.number**2}", flush=True)
            except Exception as error:
                print(f"attempt {record.delivery_count} failed: {error}", flush=True)


if __name__ == "__main__":
    main()
