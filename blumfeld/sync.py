"""Blocking versions of `Producer`, `Consumer`, `ShareConsumer`, `Table` and `Admin`, for programs without asyncio.

from blumfeld.sync import Consumer, Producer

with Producer(bootstrap_servers="127.0.0.1:9092") as producer:
    producer.send("orders", b"one", key=b"1")
    producer.flush()
"""

from client.sync import Admin as Admin
from client.sync import Consumer as Consumer
from client.sync import Producer as Producer
from client.sync import ShareConsumer as ShareConsumer
from client.sync import Table as Table
