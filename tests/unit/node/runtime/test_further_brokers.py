"""Settings with `blumfeld.brokers` that cannot work are refused with the right cure, also by `config check`."""

import pytest

from cli.nodes.config_check import check_settings
from node.runtime.settings import read_settings


@pytest.mark.parametrize(
    ("setting", "message"),
    [("blumfeld.metrics.listener=127.0.0.1:9102", "would get port 9102"), ("log.dirs=/a,/a", "a directory twice")],
)
def test_config_check_finds_what_two_brokers_would_share(setting, message):
    errors, _ = check_settings(read_settings(None, ["blumfeld.brokers=2", setting], {}))
    assert message in "".join(errors)
