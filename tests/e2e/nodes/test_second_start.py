"""A server that starts without its disk, or with an edited file, logs a command that works."""

import re

from blumfeld.sync import Producer
from tests.e2e.harness import blumfeld, wait_for
from tests.e2e.replication.served_nodes import served_nodes


def test_an_unmounted_disk_is_awaited_and_an_overridden_key_is_named(tmp_path):
    with served_nodes(tmp_path) as nodes:
        cluster, disk = ("-b", nodes.client_address(2), "--timeout", "60s"), tmp_path / "2"

        def logged_command(node_id, name, times=1):
            def find():
                return (
                    re.findall(rf"WARNING.*run: blumfeld (cluster {name}.*)", nodes.log(node_id))[times - 1 :] or None
                )

            return wait_for(find, f"advice to run {name}", 90)[0].split()

        nodes.start(1, "controller", nodes.voters(1))
        nodes.start(2, "broker", nodes.voters(1))
        with Producer(bootstrap_servers=nodes.client_address(2)) as producer:
            for topic in ("orders", "bills"):
                producer.send(topic, "kept")
        nodes.stop(2)
        nodes.stop(1)

        disk.rename(tmp_path / "unmounted")
        nodes.start(1, "controller", nodes.voters(1), "min.insync.replicas=2")
        nodes.start(2, "broker", nodes.voters(1), "min.insync.replicas=2")
        assert logged_command(1, "config") == logged_command(2, "config")
        assert logged_command(2, "give-up") == ["cluster", "give-up", "2"]
        blumfeld(*logged_command(2, "config"), *cluster)
        nodes.stop(2)

        disk.rename(tmp_path / "empty")
        (tmp_path / "unmounted").rename(disk)
        nodes.start(2, "broker", nodes.voters(1), "min.insync.replicas=2")
        assert "elected leaders for 2 partitions" in blumfeld(*logged_command(2, "give-up", times=2), *cluster).stdout
        assert "kept" in blumfeld("consume", "orders", "--from", "beginning", "-e", *cluster).stdout
        assert nodes.log(2).count("but the cluster uses") == 1
