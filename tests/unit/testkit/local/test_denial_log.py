"""Only a secured test cluster records its denials."""

import logging

from cluster.diagnostics.denials import LOGGER, publish_denial
from cluster.security.acls import Access, AclOperation, AclResourceType
from cluster.security.connection_denials import AuthenticationCause, ConnectionDenial, TlsCause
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


def test_every_cause_is_recorded_once_whatever_its_reason_says(tmp_path, monkeypatch, caplog):
    denials = [
        Access("User:o'brien", "127.0.0.1", AclOperation.WRITE, AclResourceType.TOPIC, "orders"),
        *(ConnectionDenial(cause, "any words", "o'brien") for cause in AuthenticationCause),
        *(ConnectionDenial(cause, "any words") for cause in TlsCause),
    ]
    denial_log.enable(tmp_path)
    monkeypatch.setattr(LOGGER, "handlers", [denial_log.Recorder(tmp_path)])
    with caplog.at_level(logging.DEBUG, LOGGER.name):
        for denial in 2 * denials:
            publish_denial(denial)
    recorded = denial_log.read(tmp_path)
    assert (set(recorded), len(recorded)) == (set(denials), len(denials))
