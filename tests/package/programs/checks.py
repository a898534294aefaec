import uvloop
from program import copy_one, copy_with_a_dead_node

import client
import cluster
import node.main
from blumfeld.testing import local_cluster


def test_the_projects_own_modules_are_not_shadowed():
    assert client.OWNER == cluster.OWNER == node.main.OWNER == "somebody else"


def test_under_uvloop():
    with local_cluster(1, settings={"num.partitions": "2"}) as cluster:
        assert uvloop.run(copy_one(cluster.bootstrap_servers)).value == b"somebody else"


def test_with_a_dead_node():
    assert copy_with_a_dead_node() == 0


def test_the_fixture_works_without_configuration(blumfeld_cluster):
    assert uvloop.run(copy_one(blumfeld_cluster.bootstrap_servers)).value == b"somebody else"
