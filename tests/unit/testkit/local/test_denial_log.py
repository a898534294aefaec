"""Only a secured test cluster records its denials."""

from testkit.local import denial_log
from testkit.local.cluster import create
from testkit.local.network_faults import partitionable


def test_a_directory_of_the_user_is_not_taken_for_the_recorded_denials(tmp_path):
    """`up --dir` accepts a directory with other files, and waits for its nodes in `ignoring_handshakes`."""
    (tmp_path / "denials").mkdir()
    (tmp_path / "denials" / "claim.json").write_text('{"claim": 1}')
    [node] = create(tmp_path, 1, 19092, "Y2hhb3MtY2hhb3MtY2hhbw", {}).nodes
    with denial_log.ignoring_handshakes(tmp_path):
        assert denial_log.net_wrapper(node) == partitionable(node)
