"""For every API, the longest turn of the event loop grows neither with the request nor with the cluster.

Each array of each request is made long in turn, and the request passes a connection, the guards, the handler and the
controller's decision. A step is made small, so that small requests show the same as huge ones.
"""

import asyncio
from copy import deepcopy
from fnmatch import fnmatch

import pytest

from broker.api.guards.table import GUARDS
from cluster.tasks import steps
from cluster.wire.headers import decode_response
from cluster.wire.messages.topics import CreatableTopicResult
from cluster.wire.registry import APIS
from cluster.wire.schema import ArrayOf, Fixed, Struct, Variable, columns
from tests.fakes.work import longest_turn
from tests.known_faults import KNOWN_FAULT, known_fault
from tests.unit.broker.api.guards.requests import TOPIC, sample_requests
from tests.unit.broker.api.large_cluster import LargeCluster, name_of
from tests.unit.broker.api.rig import topic_id
from tests.unit.broker.network.wire_rig import sent

STEP, SMALL, LARGE = 20, 48, 192
#: What is handled in one turn, as patterns of "API.path". docs/limits.md describes these too.
NOT_SLICED = (
    # One decision covers the whole request.
    "AddPartitionsToTxn.*",
    "AddRaftVoter.*",
    "AlterUserScramCredentials.*",
    "DescribeQuorum.*",
    "UpdateFeatures.*",
    # A fetch waits for all of its partitions together, and a member's request is one event of its group.
    "Fetch.topics*",
    "ShareFetch.*",
    "ShareAcknowledge.*",
    "JoinGroup.*",
    "SyncGroup.*",
    "LeaveGroup.*",
    "*GroupHeartbeat.*",
    # The parts of one item, and filters.
    "CreateTopics.topics.*",
    "CreatePartitions.topics.*",
    "*AlterConfigs.resources.*",
    "AlterClientQuotas.entries.*",
    "DescribeClientQuotas.components",
    "List*_filter*",
    # One decision of the controller, or one snapshot, that covers the cluster.
    "ElectLeaders",
    "DeleteAcls*",
    "ExportMetadata",
)
#: The most lines for each element of those.
LINES_PER_ELEMENT_MAX = 400


def array_paths(cls, version):
    for column in columns(cls):
        if version in column.versions:
            element = column.type.element if isinstance(column.type, ArrayOf) else column.type
            if isinstance(column.type, ArrayOf):
                yield (column.name,)
            if isinstance(element, type):
                yield from ((column.name, *rest) for rest in array_paths(element, version))


def cases():
    """Yield a request for each array of each API, and one for the API as it is, in the newest sampled version."""
    found = {}
    for sample in sorted(sample_requests(topic_id(TOPIC)), key=lambda sample: -sample.version):
        for path in ((), *array_paths(type(sample.request), sample.version)):
            found.setdefault(".".join((sample.request.api.name, *path)), (sample.request, sample.version, path))
    return found


CASES = cases()
SLICED = [name for name in CASES if not any(fnmatch(name, pattern) for pattern in NOT_SLICED)]


def numbered(wire_type, model, number):
    """Return the `number`-th of many different elements like `model`."""
    match wire_type:
        case Fixed(code="16s"):
            return topic_id(name_of(number))
        case Fixed(code=code):
            return number % 100 if code == "b" else number
        case Variable():
            return name_of(number)
    element = wire_type() if model is None else deepcopy(model)
    first = columns(wire_type)[0]
    if isinstance(first.type, ArrayOf):
        setattr(element, first.name, [numbered(first.type.element, None, number)])
    identifiers = [each for each in columns(wire_type) if each.type in (Variable("str"), Fixed("16s", 16))]
    for column in [first] if first.type in (Fixed("i", 4), Fixed("q", 8)) else identifiers[:2]:
        setattr(element, column.name, numbered(column.type, None, number))
    return element


def lengthen(struct, path, size):
    """Give the array at `path` `size` elements. With an empty path, ask for everything wherever that is possible."""
    if not path:
        for column in columns(type(struct)):
            if isinstance(column.type, ArrayOf) and column.nullable and column.name != "users":
                setattr(struct, column.name, None)
        return
    column = next(each for each in columns(type(struct)) if each.name == path[0])
    value = getattr(struct, column.name)
    if not isinstance(column.type, ArrayOf):
        setattr(struct, column.name, value := value or column.type())
        lengthen(value, path[1:], size)
    elif len(path) > 1:
        setattr(struct, column.name, value := list(value or [column.type.element()]))
        lengthen(value[0], path[1:], size)
    else:
        model = value[0] if value else None
        setattr(struct, column.name, [numbered(column.type.element, model, number) for number in range(size)])


def serve(directory, name, who, size):
    """Return the response to the case `name`, and the longest turn."""
    request, version, path = deepcopy(CASES[name])
    lengthen(request, path, size)
    frame = sent(request, version, 1)

    async def scenario():
        errors = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context))
        broker = await LargeCluster(directory, [TOPIC]).grow(size)
        response, lines = await longest_turn(lambda: broker.exchange(who, frame))
        assert response
        assert not errors
        return decode_response(request.api.response, version, response), lines

    return asyncio.run(scenario())


def contents(value):
    """Return a message as text, without the order of its arrays and the fields that differ in each run."""
    if isinstance(value, Struct):
        varying = ("topic_id",) if isinstance(value, CreatableTopicResult) else ("usable_bytes",)
        return " ".join(f"{name}={contents(getattr(value, name))}" for name in value.rows if name not in varying)
    if isinstance(value, list | tuple):
        return f"[{', '.join(sorted(map(contents, value)))}]"
    return str(bytes(value) if isinstance(value, memoryview) else value)


def test_every_served_api_is_known_to_the_decoder_of_headers():
    assert [api.name for api in GUARDS if APIS.get(api.key) is not api] == []


def test_every_api_is_covered_and_every_exception_exists():
    assert {api.name for api in GUARDS} - set(CASES) == {"SaslHandshake", "SaslAuthenticate"}, "they have no arrays"
    assert [pattern for pattern in NOT_SLICED if not any(fnmatch(name, pattern) for name in CASES)] == []


@pytest.mark.long
@pytest.mark.parametrize("who", ["admin", "half"])
@pytest.mark.parametrize("name", SLICED)
def test_the_longest_turn_does_not_grow_and_slices_do_not_change_the_response(tmp_path, monkeypatch, name, who):
    # This also generates the codecs, which is work for the first request only.
    whole, _ = serve(tmp_path / "whole", name, who, SMALL)
    monkeypatch.setattr(steps, "WORK_PER_STEP", STEP)
    sliced, small = serve(tmp_path / "small", name, who, SMALL)
    _, large = serve(tmp_path / "large", name, who, LARGE)
    assert large - small < 2 * (LARGE - SMALL) + small // 10, f"{small} lines grew to {large}"
    # All these directories name the same partition, for which slices give one entry.
    assert contents(sliced) == contents(whole) or name == "AlterReplicaLogDirs.dirs"


@pytest.mark.long
@pytest.mark.parametrize("who", ["admin", "half"])
@pytest.mark.parametrize("name", [name for name in CASES if name not in SLICED])
def test_work_that_is_not_sliced_is_proportional_to_its_elements(tmp_path, name, who):
    serve(tmp_path / "first", name, who, 1)
    _, lines = serve(tmp_path / "large", name, who, 2 * LARGE)
    assert lines < LINES_PER_ELEMENT_MAX * 2 * LARGE


@known_fault
@pytest.mark.long
def test_the_longest_turn_of_a_fetch_does_not_grow_with_its_partitions(tmp_path, monkeypatch):
    name = "Fetch.topics.partitions"
    serve(tmp_path / "first", name, "admin", 1)
    monkeypatch.setattr(steps, "WORK_PER_STEP", STEP)
    _, small = serve(tmp_path / "small", name, "admin", SMALL)
    _, large = serve(tmp_path / "large", name, "admin", LARGE)
    assert large - small < 2 * (LARGE - SMALL) + small // 10, KNOWN_FAULT
