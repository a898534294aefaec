"""Settings with `blumfeld.brokers` that cannot work are refused with the right cure, also by `config check`."""

import pytest

from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from node.cli.config_check import check_settings
from node.runtime.broker_links import link_brokers
from node.runtime.settings import read_settings


@pytest.mark.parametrize(
    ("setting", "message"),
    [("blumfeld.metrics.listener=127.0.0.1:9102", "would get port 9102"), ("log.dirs=/a,/a", "a directory twice")],
)
def test_config_check_finds_what_two_brokers_would_share(setting, message):
    errors, _ = check_settings(read_settings(None, ["blumfeld.brokers=2", setting], {}))
    assert message in "".join(errors)


def test_a_broker_that_gets_its_own_disk_needs_a_move_and_no_drain(tmp_path):
    (tmp_path / "a/broker.1001/orders-0").mkdir(parents=True)
    config = node_config(BrokerProperties.of({"blumfeld.brokers": "2", "log.dirs": f"{tmp_path}/a,{tmp_path}/b"}))
    with pytest.raises(ConfigError, match=r"move that directory to .*/b$"):
        link_brokers(config)
    (tmp_path / "a/broker.1001").rename(tmp_path / "b")
    link_brokers(config)
    assert (tmp_path / "a/broker.1001/orders-0").is_dir()
