"""The codec remembers blocks, and must still agree with `hpack`, which remembers none."""

from hpack import Decoder, Encoder
from hypothesis import given
from hypothesis import strategies as st

from cluster.net.header_codec import HeaderCodec

FIELDS = [(":status", "200"), ("a", "1"), ("a", "2"), ("b", "x" * 60), ("c", "y" * 3000), ("d", "z" * 3000)]
header_lists = st.lists(st.sampled_from(FIELDS), min_size=1, max_size=2).map(tuple)
table_sizes = st.sampled_from([0, 100, 4096])


@given(st.lists(st.tuples(header_lists, st.integers(1, 3), st.none() | table_sizes), max_size=30))
def test_repeated_blocks_have_the_meaning_of_the_current_table(steps):
    ours, encoder, decoder = HeaderCodec(65536), Encoder(), Decoder()
    for headers, repeats, table_size in steps:
        if table_size is not None and table_size != encoder.header_table_size:
            ours.set_peer_table_size(table_size)
            encoder.header_table_size = table_size
        for _ in range(repeats):
            assert tuple(decoder.decode(ours.encode(headers))) == headers
            assert ours.decode(encoder.encode(headers)) == dict(headers)


def test_a_peer_cannot_fill_the_memory_with_distinct_blocks():
    codec = HeaderCodec(65536)
    for first in range(0x81, 0xBE):
        for second in range(0x81, 0x90):
            codec.decode(bytes([first, second]))
            assert len(codec._decoded) <= 32
