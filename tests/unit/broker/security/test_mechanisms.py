"""Claims about what the metadata tells those who log in."""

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


def asked(credentials: MetadataCredentials, user: str, mechanism: ScramMechanism) -> tuple[int, int]:
    """The size of the salt and the iterations that a client is told."""
    step = ScramExchange(mechanism, credentials, lambda: "server").on_token(f"n,,n={user},r=client".encode(), 0)
    assert isinstance(step, Challenge)
    told = dict(field.split("=", 1) for field in step.data.decode().split(","))
    return len(base64.b64decode(told["s"])), int(told["i"])


def test_who_does_not_exist_looks_like_most_of_those_who_do() -> None:
    """Kafka's tools make salts of another size, and people paste 8192 iterations."""

    def kept(salt_size: int, iterations: int) -> ScramCredential:
        return ScramCredential(salt=bytes(salt_size), stored_key=b"s", server_key=b"k", iterations=iterations)

    users = {("a", SHA_256): kept(26, 8192), ("b", SHA_256): kept(26, 8192), ("c", SHA_256): kept(16, 4096)}
    images = Images(MetadataImage(scram_credentials=users))
    credentials = MetadataCredentials(lambda: images, ZERO_UUID)
    assert asked(credentials, "nobody", SHA_256) == asked(credentials, "a", SHA_256) == (26, 8192)
    assert asked(credentials, "nobody", SHA_512) == (16, 4096)
    images.image = MetadataImage(scram_credentials={("c", SHA_256): users["c", SHA_256]})
    assert asked(credentials, "nobody", SHA_256) == (16, 4096)
