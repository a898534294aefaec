"""The active controller reports a controller that has stopped because of its history."""

from copy import deepcopy

import pytest

from cluster.metadata.commands import ReserveProducerIds
from cluster.metadata.controller_status import request_status
from controller.raft.divergence import HistoriesDiverged
from tests.unit.controller.raft_controllers import address, scenario


@pytest.mark.long
def test_the_status_names_the_controller_until_it_follows_again(caplog):
    async def story(controllers):
        async def reported():
            status = await request_status(controllers.client, address(controllers.leader), 1000)
            return [each.voter_id for each in status.voters if each.has_other_history]

        await controllers.start(1, 2, 3)
        await controllers.kill(2, 3)
        snapshot = deepcopy(controllers.disks[2].medium)
        await controllers.start(2)
        await controllers.submit(ReserveProducerIds(next_producer_id=5000))
        await controllers.kill(1, 2)
        controllers.disks[2].medium = snapshot
        await controllers.start(2, 3)
        assert await reported() == []
        await controllers.start(1)
        assert isinstance(controllers.failures.pop(1), HistoriesDiverged)
        await controllers.kill(1)
        assert await reported() == [1]
        assert "controller-1 has stopped, because it has another history" in caplog.text
        del controllers.disks[1]
        await controllers.start(1)
        assert await reported() == []

    scenario(story)
