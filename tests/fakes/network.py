"""The simulation's network for unit tests, with a constant delay and no random faults."""

import asyncio
from functools import partial

from cluster.timeouts import Timeouts
from tests.fakes import virtual_loop
from tests.sim.simulator.loop import SimLoop
from tests.sim.simulator.net import SimNet
from tests.sim.simulator.wire import Network, Weather

#: Runs a scenario on the loop that the network needs.
run = partial(virtual_loop.run, loop_factory=SimLoop)
#: No keepalive ends a silent stream, so the code under test must notice the silence itself.
_NO_KEEPALIVE = Timeouts(lease_ms=10**9)


class CalmNetwork(Network):
    """An exception in a handler fails the test."""

    def __init__(self):
        super().__init__(asyncio.get_running_loop(), seed=0, weather=Weather(delay_s=(0.001, 0.001), slow=0))

    def net(self, name, machine="host", kind=SimNet):
        """Return the `Net` of a new process."""
        return kind(name, self._loop, self, self._loop.new_process(name, machine), self._fail, _NO_KEEPALIVE)

    async def kill(self, net, spawner):
        """End a process as with kill -9. Its tasks are cancelled, since they may have started in another process."""
        self.on_process_death(net._process)
        await spawner.cancel_all()
        await net.stop()

    def _fail(self, _method, error):
        self._loop.failure = error
