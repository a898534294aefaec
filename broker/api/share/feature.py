"""The check that share groups are enabled. In an upgraded cluster they are off until the operator enables them."""

from typing import Final

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.features import SHARE_VERSION
from cluster.metadata.image import MetadataImage

_DISABLED: Final = f"Share groups are not enabled. Run `blumfeld feature update {SHARE_VERSION} 1`."


def check_enabled(image: MetadataImage) -> None:
    """Raises UNSUPPORTED_VERSION."""
    if not image.features.get(SHARE_VERSION):
        raise KafkaError(ErrorCode.UNSUPPORTED_VERSION, _DISABLED)
