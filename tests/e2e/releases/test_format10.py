"""Data of release f2b0ca7b stays fully readable.

`format10` is a local cluster of that release. A group of each protocol and a queue have read five of the nine records
of `events`. It also has a transaction in `payments`, and a Protobuf record in `orders`, whose schema has a map before a
nested message. Never regenerate it: add another directory for another format.
"""

import json

from tests.e2e.harness import check_logs
from tests.e2e.releases.stored import append, check_readers_get, numbered, read, run_command, stored_cluster

SCHEMA = """syntax = "proto3";
message Order {
  map<string, string> tags = 1;
  message Item { string name = 1; }
  Item item = 2;
}
"""


def test_everything_is_there_after_the_upgrade(tmp_path):
    def check_orders():
        order = run_command(cluster, "consume", "orders", "--from", "beginning", "-e", "--decode", "--timeout=60s")
        assert json.loads(order)["item"] == {"name": "tea"}

    with stored_cluster("format10", tmp_path) as cluster:
        assert read(cluster, "payments", "--committed") == ["0 =committed"]
        check_orders()
        # Item is the type of a field, so the file gets no companion.
        (schema := tmp_path / "order.proto").write_text(SCHEMA)
        assert "version 1, with id 1" in run_command(cluster, "schema", "register", "orders-value", str(schema))
        assert "orders-value#indexes" not in "".join(read(cluster, "_schemas"))
        check_readers_get(cluster, "5", "6", "7", "8")
        assert append(cluster, "events", "9") == 9
        assert read(cluster, "events") == numbered(0, 10)
        check_readers_get(cluster, "9")
        run_command(cluster, "cluster", "status")
    check_logs(tmp_path)
