"""A running node loads changed stores beside its event loop."""

import asyncio
import threading

from cluster.net import certificates
from testkit.local.certificate_authority import make_certificates
from tests.unit.cluster.net.node_certificates import files_of


def test_the_loop_goes_on_while_changed_stores_are_loaded_once_for_all_connections(tmp_path, monkeypatch):
    stores = files_of(tmp_path, 1)[1]
    source = certificates.RenewableCertificates(stores, 1)
    first, read_stores, may_end, threads = source.in_use, certificates.read_stores, threading.Event(), []

    def read_slowly(stores):
        threads.append(threading.current_thread())
        assert may_end.wait(60)
        return read_stores(stores)

    async def main():
        source.expiries()
        connections = asyncio.gather(source.renewed(), source.renewed())
        await asyncio.sleep(0)
        assert source.in_use is first
        may_end.set()
        return await connections

    monkeypatch.setattr(certificates, "read_stores", read_slowly)
    make_certificates(tmp_path / stores.trust_store.path, {1: tmp_path / stores.key_store.path}, "127.0.0.1")
    assert asyncio.run(main()) == [source.in_use] * 2
    assert source.in_use != first
    assert len(threads) == 1
    assert threads != [threading.main_thread()]
