"""What a broker knows about the controllers, while they change."""

from broker.metadata.link.addresses import ControllerAddresses
from cluster.ids import Endpoint
from cluster.metadata.messages import ControllerAddress
from tests.unit.controller.commands import status

A, B, C = (Endpoint(host, 9093) for host in "abc")


def reported(addresses, observers=()):
    return [
        ControllerAddress(controller_id=each, endpoint=address, is_voter=each not in observers)
        for each, address in addresses.items()
    ]


def test_the_active_controller_tells_of_new_and_removed_controllers():
    addresses = ControllerAddresses({1: A})
    addresses.on_active_controller(reported({1: A, 2: B, 3: C}, observers=[3]))
    assert addresses.candidates() == [A, B, C]
    assert addresses.voters() == {1: A, 2: B}
    addresses.on_active_controller(reported({3: C}))
    assert addresses.voters() == {3: C}
    assert B not in addresses.candidates()


def test_a_configured_address_overrides_the_reported_one():
    addresses = ControllerAddresses({1: A})
    addresses.on_active_controller(reported({1: B}))
    assert addresses.all() == {1: A}
    assert addresses.candidates() == [A]


def test_a_controller_whose_address_fails_is_looked_for_where_another_reports_it():
    addresses = ControllerAddresses({1: A, 2: B})
    addresses.on_active_controller(reported({1: A, 2: B}))
    addresses.on_status(A, status(1, voters={1: A, 2: C}))
    assert (addresses.candidates(), addresses.candidates(failed=[B])) == ([A, B], [A, B, C])
    addresses.on_status(C, status(2))
    assert addresses.voters() == {1: A, 2: C}


def test_a_bootstrap_server_names_the_controllers_and_keeps_the_address_that_worked():
    addresses = ControllerAddresses({}, [A])
    assert "refused" in addresses.describe_outage({A: "refused"}, 3000)
    addresses.on_status(A, status(1, voters={1: Endpoint("127.0.0.1", 9093), 2: B}))
    assert addresses.voters() == {1: A, 2: B}


def test_controllers_of_an_earlier_release_report_nothing_and_stay_known():
    addresses = ControllerAddresses({1: A, 2: B})
    addresses.on_status(A, status(1))
    addresses.on_active_controller([])
    assert addresses.voters() == {1: A, 2: B}
