"""Blocking versions of `Producer`, `Consumer`, `ShareConsumer`, `Table` and `Admin`, for programs without asyncio.

    from blumfeld.sync import Consumer, Producer

    with Producer(bootstrap_servers="127.0.0.1:9092") as producer:
        producer.send("orders", b"one", key=b"1")
        producer.flush()

Each object runs an event loop in its own thread, so group heartbeats continue while the program works. Delivery and
commit callbacks run in that thread; listeners and serializers run in the caller's. Any number of threads may use an
object. Parameters, results and errors are those of the asyncio classes unless a docstring says otherwise.
"""

from client.sync.admin import Admin as Admin
from client.sync.consumer import Consumer as Consumer
from client.sync.producer import Producer as Producer
from client.sync.share_consumer import ShareConsumer as ShareConsumer
from client.sync.table import Table as Table
