"""The expiry that a node reports is that of its own certificate or of its CA, whichever comes first."""

import time

import pytest

from cluster.net.certificates import RenewableCertificates
from testkit.local import certificate_authority
from tests.unit.cluster.net.node_certificates import files_of


@pytest.mark.parametrize(("ca_days", "own_days", "store"), [(90, 20, "key_store"), (20, 90, "trust_store")])
def test_former_and_unrelated_authorities_do_not_count(tmp_path, monkeypatch, ca_days, own_days, store):
    stores, build = files_of(tmp_path, 1)[1], certificate_authority._certificate
    days = iter((1, 1, 2, 2, ca_days, own_days))

    def certificate(*arguments):
        monkeypatch.setattr(certificate_authority, "VALID_DAYS", next(days))
        return build(*arguments)

    monkeypatch.setattr(certificate_authority, "_certificate", certificate)
    trust_store, key_store = tmp_path / stores.trust_store.path, tmp_path / stores.key_store.path
    for node_id in (2, 1, 1):
        certificate_authority.make_certificates(
            trust_store, {node_id: key_store}, "127.0.0.1", keep_trusted=node_id == 1
        )
    expiry = min(RenewableCertificates(stores, 1).expiries())
    assert round((expiry.at_ms / 1000 - time.time()) / 86400) == 20
    assert expiry.description.endswith(str(getattr(stores, store)))
