"""A simulated administrator that removes and adds voters, so that the quorum has one, two or three of them.

V1: two disjoint groups of controllers can never both elect a leader.
"""

from client.errors import ClientError
from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID
from cluster.wire.messages.quorum import AddRaftVoterRequest, RemoveRaftVoterRequest
from tests.sim.scenario import NODES
from tests.sim.simulator.clients import Client


async def change_voters(client: Client, pause_s: tuple[float, float]) -> None:
    """Request random changes until cancelled. The cluster refuses those that make no sense."""
    random, observer = client.random, client.world.observer
    while True:
        await client.clock.sleep_ms(random.uniform(*pause_s) * 1000)
        voter = {"cluster_id": None, "voter_id": random.choice(NODES), "voter_directory_id": ZERO_UUID}
        is_addition = random.random() < 0.5
        try:
            response = await client.ask_anybody(
                AddRaftVoterRequest(timeout_ms=1500, listeners=[], **voter)
                if is_addition
                else RemoveRaftVoterRequest(**voter)
            )
        except ClientError:
            continue
        if response.error_code == ErrorCode.NONE:
            observer.count("voters added" if is_addition else "voters removed")
