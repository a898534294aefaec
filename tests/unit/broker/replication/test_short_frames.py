"""Short frames are equivalent to protobuf frames, and are sent only to brokers that support them."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.replication import frames
from broker.replication.frames import FrameError
from broker.replication.leadership import ACKS_ALL
from cluster.rpc.replication_pb2 import LeaderFrame
from tests.unit.broker.replication.rig import WALL_MS, Stream, content, image, records, replica

HANDLES = st.integers(0, 2**32 - 1)
OFFSETS = st.integers(-(2**63), 2**63 - 1)
PARTS = st.lists(st.tuples(HANDLES, OFFSETS, OFFSETS, st.binary(max_size=20)), max_size=4)
ACKNOWLEDGEMENTS = st.dictionaries(HANDLES, OFFSETS, max_size=4)


def leader_frame(parts, encode_header=frames.encode_short_leader_header):
    rows = [(*numbers, len(batches)) for *numbers, batches in parts]
    return encode_header(rows) + b"".join(part[-1] for part in parts)


def test_the_layout_matches_the_proto_file():
    assert leader_frame([(1, 2, 3, b"\xab")]) == bytes.fromhex(
        "80000001 00000001 0000000000000002 0000000000000003 00000001 ab"
    )
    assert frames.encode_short_follower_frame({1: 2}) == bytes.fromhex("80000001 00000001 0000000000000002")


@given(PARTS)
def test_short_and_protobuf_leader_frames_decode_alike(parts):
    short = leader_frame(parts)
    protobuf = leader_frame(parts, lambda rows: frames.encode_leader_header(LeaderFrame(), rows))
    assert (frames.is_short(short), frames.is_short(protobuf)) == (True, False)
    assert frames.decode_short_leader_frame(short) == frames.decode_leader_frame(protobuf)[1] == parts


@given(ACKNOWLEDGEMENTS)
def test_acknowledgements_round_trip(offsets):
    assert frames.decode_short_follower_frame(frames.encode_short_follower_frame(offsets)) == list(offsets.items())


@given(PARTS, ACKNOWLEDGEMENTS)
def test_a_frame_with_too_few_or_too_many_bytes_is_refused(parts, offsets):
    for frame, decode in (
        (leader_frame(parts), frames.decode_short_leader_frame),
        (frames.encode_short_follower_frame(offsets), frames.decode_short_follower_frame),
    ):
        for wrong in (frame + b"\0", *(frame[:end] for end in range(4, len(frame)))):
            with pytest.raises(FrameError):
                decode(wrong)


@given(st.integers(0, 3) | st.integers(0, 2**31 - 1), st.binary(max_size=80))
def test_random_bytes_are_rejected_or_decoded_completely(count, noise):
    frame = (1 << 31 | count).to_bytes(4) + noise
    for decode in (frames.decode_short_leader_frame, frames.decode_short_follower_frame):
        try:
            rows = decode(frame)
        except FrameError:
            continue
        assert len(rows) == count


@pytest.mark.parametrize("both_know_them", [True, False])
def test_short_frames_are_sent_only_if_both_sides_support_them(tmp_path, both_know_them):
    """A follower of an earlier release does not offer short frames, and a leader of an earlier release ignores the
    offer.
    """
    leader, follower = replica(tmp_path, 1), replica(tmp_path, 2)
    for partition in (leader, follower):
        partition.on_image(image(1, 1, isr=(1, 2)), now_ms=0)
    stream = Stream(leader, follower, leader_id=1, follower_id=2).follow()
    first = frames.decode_follower_frame(stream.follower_session.next_frame())
    first.hello.reads_short_frames &= both_know_them
    stream.leader_session.on_frame(first, now_ms=0)

    leader.leading().append(records("a", "b"), ACKS_ALL, WALL_MS)
    sent = stream.leader_frame()
    stream.follower_session.on_frame(sent)
    response = stream.follower_session.next_frame()
    stream.leader_session.receive(response, now_ms=1)

    assert frames.is_short(sent) == frames.is_short(response) == both_know_them
    assert leader.high_watermark == 2
    assert content(follower) == content(leader)
