"""The SCRAM parameters that clients receive, based on the credentials in the metadata."""

import base64
from dataclasses import dataclass

from broker.security.login import Challenge
from broker.security.mechanisms import MetadataCredentials
from broker.security.scram import ScramExchange
from cluster.ids import ZERO_UUID
from cluster.metadata.image import MetadataImage
from cluster.security.scram import ScramCredential, ScramMechanism

SHA_256, SHA_512 = ScramMechanism


@dataclass
class Images:
    image: MetadataImage


def scram_parameters(credentials: MetadataCredentials, user: str, mechanism: ScramMechanism) -> tuple[int, int]:
    """Return the salt size and the iteration count that a client receives."""
    step = ScramExchange(mechanism, credentials, lambda: "server").on_token(f"n,,n={user},r=client".encode(), 0)
    assert isinstance(step, Challenge)
    reported = dict(field.split("=", 1) for field in step.data.decode().split(","))
    return len(base64.b64decode(reported["s"])), int(reported["i"])


def test_an_unknown_user_gets_the_most_common_salt_size_and_iterations() -> None:
    """Kafka's tools use a different salt size, and operators often copy 8192 iterations from examples."""

    def kept(salt_size: int, iterations: int) -> ScramCredential:
        return ScramCredential(salt=bytes(salt_size), stored_key=b"s", server_key=b"k", iterations=iterations)

    users = {("a", SHA_256): kept(26, 8192), ("b", SHA_256): kept(26, 8192), ("c", SHA_256): kept(16, 4096)}
    images = Images(MetadataImage(scram_credentials=users))
    credentials = MetadataCredentials(lambda: images, ZERO_UUID)
    assert scram_parameters(credentials, "nobody", SHA_256) == scram_parameters(credentials, "a", SHA_256) == (26, 8192)
    assert scram_parameters(credentials, "nobody", SHA_512) == (16, 4096)
    images.image = MetadataImage(scram_credentials={("c", SHA_256): users["c", SHA_256]})
    assert scram_parameters(credentials, "nobody", SHA_256) == (16, 4096)
