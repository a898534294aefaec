"""Which brokers count as unreachable."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest

from broker.agreement.polling import Polling
from broker.agreement.settings import AgreedSettings
from broker.agreement.witnesses import Witnesses
from broker.clocks import AgreedClock
from cluster.config.properties import BrokerProperties
from cluster.metadata.releases import CURRENT
from cluster.seams import Unavailable
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.unit.broker.api.rig import broker_image, cluster_image


@pytest.mark.parametrize(("call_s", "unreachable"), [(1, (2,)), (20, ())], ids=["silent peer", "own stall"])
def test_a_call_that_times_out_counts_unless_this_broker_was_stalled(call_s, unreachable):
    async def time_out(*_, receiver):
        await asyncio.sleep(call_s)
        raise Unavailable("timed out")

    async def main():
        image = cluster_image({}, brokers=[replace(broker_image(n), feature_level_max=CURRENT.level) for n in (1, 2)])
        witnesses = Witnesses(
            broker_id=1,
            own_node=(1,),
            clock=AgreedClock(LoopClock()),
            settings=AgreedSettings(1, BrokerProperties.of({})),
            image=lambda: image,
            is_short_of_space=bool,
        )
        net = SimpleNamespace(serve_call=lambda *_: None, call=time_out)
        polling = Polling(witnesses=witnesses, net=net, controllers=dict, on_settings=list)
        running = asyncio.ensure_future(polling.run())
        await asyncio.sleep(30)
        assert polling.unreachable == unreachable
        running.cancel()

    run(main)
