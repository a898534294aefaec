"""One application for every host. Its clients are global, and it never flushes."""

import multiprocessing
import os
import sys
import time

from celery import Celery

from blumfeld import sync

TOPIC, SERVERS = os.environ["TOPIC"], os.environ["SERVERS"]
# Only the end of a process sends its records.
producer = sync.Producer(bootstrap_servers=SERVERS, linger_ms=100_000, delivery_timeout_ms=200_000)
admin = sync.Admin(bootstrap_servers=SERVERS)
producer.partitions_for(TOPIC)
if "uwsgi" in sys.modules:
    # Python survives a fork in C only while its other threads are idle.
    time.sleep(1)

celery = Celery(broker="filesystem://")
celery.conf.broker_transport_options = {"data_folder_in": "queue", "data_folder_out": "queue", "polling_interval": 0.1}
celery.conf.worker_enable_remote_control = False


def send(value):
    admin.wait_for_topic(TOPIC)
    producer.send(TOPIC, value)
    with open("taken", "a") as taken:
        taken.write(f"{value}\n")


@celery.task
def send_task(value):
    send(value)


def application(environment, start_response):
    send(environment["QUERY_STRING"])
    start_response("200 OK", [("Content-Length", "0")])
    return []


def send_in_pool(method, values):
    pool = multiprocessing.get_context(method).Pool(2, maxtasksperchild=2)
    pool.map(send, values, chunksize=1)
    pool.close()
    pool.join()
