"""A worker of the queue that api.py fills. Each job goes to one of the running workers."""

import signal

from api import Job
from connection import settings

from blumfeld import Json
from blumfeld.sync import ShareConsumer


def main() -> None:
    with ShareConsumer(settings(), group_id="workers", value_deserializer=Json(Job)) as consumer:
        consumer.subscribe("jobs")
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
