"""Opens the object store that a URL names."""

import logging

from cluster.bucket.bucket import Bucket
from cluster.config.store import StoreSettings
from cluster.host.directory_store import DirectoryStore
from cluster.seams import StoreError

log = logging.getLogger(__name__)


def open_bucket(settings: StoreSettings, timeout_ms: int) -> Bucket:
    """Make no request yet. Raises StoreError."""
    if settings.scheme == "file":
        return Bucket(DirectoryStore(settings.location), settings.url, timeout_ms)
    try:
        from cluster.host.cloud_store import CloudStore
    except ImportError as error:
        raise StoreError(
            f"{settings.scheme}:// needs the library {error.name}: install Blumfeld with `pip install '.[s3]'`"
        ) from None
    store = CloudStore(settings, timeout_ms)
    log.info("the object store is %s", store)
    return Bucket(store, settings.url, timeout_ms)
