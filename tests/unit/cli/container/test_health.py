"""Tests that the health check passes only if the broker responds and lists itself as alive."""

import socket
import threading
from collections.abc import Iterator

import pytest

from cli.container.health import main
from cluster.wire.headers import encode_response
from cluster.wire.messages.cluster_admin import DescribeClusterBroker, DescribeClusterResponse


@pytest.fixture
def broker() -> Iterator[str]:
    """Yield the address of a server that responds to DescribeCluster with brokers 1 and 3."""
    brokers = [DescribeClusterBroker(broker_id=number, host="localhost", port=9092) for number in (1, 3)]
    response = b"".join(encode_response(DescribeClusterResponse(cluster_id="c", brokers=brokers), 0, 1))
    with socket.create_server(("127.0.0.1", 0)) as server:

        def serve() -> None:
            connection, _ = server.accept()
            with connection:
                connection.recv(1000)
                connection.sendall(response)

        thread = threading.Thread(target=serve)
        thread.start()
        yield f"127.0.0.1:{server.getsockname()[1]}"
        thread.join(10)


def test_a_broker_that_lists_itself_is_healthy(broker: str) -> None:
    assert main([broker, "3"]) == 0


def test_without_an_id_any_responding_broker_is_healthy(broker: str) -> None:
    assert main([broker]) == 0


def test_a_broker_missing_from_the_broker_list_is_unhealthy(broker: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main([broker, "2"]) == 1
    assert "live brokers: [1, 3]" in capsys.readouterr().out


def test_a_broker_that_does_not_respond_is_unhealthy() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = f"127.0.0.1:{server.getsockname()[1]}"
    assert main([address, "1"]) == 1


@pytest.mark.parametrize("arguments", [["localhost"], ["localhost:9092", "one"], ["localhost:9092", "1", "2"]])
def test_invalid_arguments_are_rejected(arguments: list[str]) -> None:
    assert main(arguments) == 2
