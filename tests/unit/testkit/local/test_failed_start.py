import pytest

from testkit.local import up
from testkit.local.cluster import ClusterError, create


@pytest.mark.parametrize("has_exited", [False, True])
def test_the_error_of_a_failed_start_has_the_end_of_the_log(tmp_path, monkeypatch, has_exited):
    cluster = create(tmp_path, 1, 20000, "A" * 22, {})
    cluster.nodes[0].log_file.write_text("".join(f"line {number}\n" for number in range(100)))
    monkeypatch.setattr(up, "READY_TIMEOUT_S", -1)
    monkeypatch.setattr(up, "brokers_seen_by", lambda *_: frozenset())
    with pytest.raises(ClusterError) as failure:
        up.wait_until_in_service(cluster, cluster.nodes, lambda node: has_exited)
    assert str(failure.value).splitlines()[1:] == [f"  line {number}" for number in range(90, 100)]
