"""A failed assertion ends the broker, so none may depend on what a client sends."""

import asyncio
import random
from copy import deepcopy

import pytest

from cluster.wire.schema import Struct, columns
from tests.unit.broker.api.guards.requests import TOPIC, sample_requests
from tests.unit.broker.api.large_cluster import LargeCluster
from tests.unit.broker.api.rig import topic_id
from tests.unit.broker.network.wire_rig import sent
from tests.unit.cluster.wire.samples import random_struct

SAMPLES = list(sample_requests(topic_id(TOPIC)))
REQUESTS_PER_SEED = 300


def mutate(struct, version, rng):
    """Replace some fields of a valid request by random values, and repeat some array elements."""
    other = random_struct(type(struct), version, rng)
    for column in columns(type(struct)):
        value = getattr(struct, column.name)
        if rng.random() < 0.15 or (value is None and version not in column.nullable):
            setattr(struct, column.name, getattr(other, column.name))
        elif isinstance(value, list) and value:
            value += deepcopy(value[: rng.random() < 0.3])
            for item in value:
                if isinstance(item, Struct):
                    mutate(item, version, rng)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(3))
def test_no_mutated_request_fails_an_assertion(tmp_path, seed):
    async def scenario():
        rng, errors = random.Random(seed), []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context))
        broker = await LargeCluster(tmp_path, [TOPIC]).grow(2)
        for _ in range(REQUESTS_PER_SEED):
            request = deepcopy(rng.choice(SAMPLES).request)
            version = rng.choice(broker.table[request.api.key].versions)
            mutate(request, version, rng)
            await broker.exchange(rng.choice(("admin", "admin", "half")), sent(request, version, 1), turns=20)
            assert not [each for each in errors if isinstance(each.get("exception"), AssertionError)], request
        await broker.spawner.cancel_all()

    asyncio.run(scenario())
