"""An `ObjectStore` on S3 and the other clouds that obstore supports.

obstore starts threads at its first request, after which a forked child hangs. So only the process that uses the store
may make a request.
"""

import atexit
import os
import re
import sys
import threading
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import contextmanager
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any, Final

from obstore import exceptions, store

from cluster.config.store import StoreSettings
from cluster.host.s3_access import S3Access, S3Keys, s3_access
from cluster.seams import ObjectMissing, StoreError

_PAGE_OBJECTS: Final = 1000
_MESSAGE_CHARS_MAX: Final = 300
_ERROR_CODE: Final = re.compile(r"<Code>(\w+)</Code>")
_ERROR_MESSAGE: Final = re.compile(r"<Message>([^<]+)</Message>")
#: The request and its duration, which would make the same failure look different in each report.
_REQUEST: Final = re.compile(r"Error performing \w+ request[^:]*: |Error performing [A-Z]+ \S+ in .*? - ")
_OS_ERROR: Final = re.compile(r'Os {[^}]*message: "([^"]*)"')
_REFUSED: Final = "the object store refuses the keys, or they lack the permissions to get, put, list and delete"
_EXIT_PAUSE_S: Final = 0.05
_EXIT_PAUSES_MAX: Final = 40


@atexit.register
def _wait_for_callbacks() -> None:
    """Let obstore's threads leave the interpreter. One that asks for the GIL during finalization aborts the process.

    A thread has released the GIL to wake the event loop, and may still be there when the loop has ended.
    """
    for _ in range(_EXIT_PAUSES_MAX):
        time.sleep(_EXIT_PAUSE_S)
        if sys._current_frames().keys() <= {thread.ident for thread in threading.enumerate()}:
            return


def _s3_store(location: str, access: S3Access, *, config: dict[str, Any], **arguments: Any) -> store.S3Store:
    if access.endpoint is not None:
        # AWS_ENDPOINT_URL_S3 would override `endpoint` alone.
        config = config | {"endpoint": access.endpoint, "aws_endpoint_url_s3": access.endpoint}
    if access.region is not None:
        config = config | {"region": access.region}
    if access.keys is not None:
        arguments["credential_provider"] = partial(_credential, access.keys)
    # `from_url` of obstore 0.12.1 rejects `aws_endpoint_url_s3`, so it only parses the location.
    parsed = store.S3Store.from_url(location, access_key_id="unused", secret_access_key="unused")
    return store.S3Store(parsed.config["bucket"], prefix=parsed.prefix, **arguments, **config)


def _credential(keys: S3Keys) -> dict[str, str | None]:
    """Give obstore the keys as a whole. To keys in its `config`, obstore adds the environment's session token."""
    return {
        "access_key_id": keys.key_id,
        "secret_access_key": keys.secret,
        "token": keys.session_token,
        "expires_at": None,
    }


class CloudStore:
    def __init__(self, settings: StoreSettings, timeout_ms: int) -> None:
        config: dict[str, Any] = dict(settings.parameters)
        self._settings = settings
        self._access = s3_access(settings, os.environ) if settings.scheme == "s3" else None
        timeout = timedelta(milliseconds=timeout_ms)
        options: dict[str, Any] = {"timeout": timeout}
        # With any client option, obstore ignores those of the environment.
        endpoint = config.get("endpoint") if self._access is None else self._access.endpoint
        if (endpoint or "").startswith("http://") or os.environ.get("AWS_ALLOW_HTTP", "").lower() == "true":
            options["allow_http"] = True
        if settings.scheme == "s3" and (bundle := os.environ.get("AWS_CA_BUNDLE")):
            try:
                options["root_certificate"] = Path(bundle).read_bytes()
            except OSError as error:
                raise StoreError(f"the file in AWS_CA_BUNDLE cannot be read: {error}") from None
        # The callers retry, so these attempts only hide a single closed connection or a request to slow down.
        retries = {"max_retries": 2, "retry_timeout": timeout}
        arguments: dict[str, Any] = {"config": config, "client_options": options, "retry_config": retries}
        with self._translating_errors():
            if self._access is None:
                self._store: Any = store.from_url(settings.location, **arguments)
            else:
                self._store = _s3_store(settings.location, self._access, **arguments)

    def __str__(self) -> str:
        """Say where the requests go, and with which keys."""
        return self._settings.url if self._access is None else f"{self._settings.location} at {self._access}"

    async def put(self, name: str, content: bytes) -> None:
        # A multipart upload that is cancelled would stay in the bucket, where no listing shows it.
        with self._translating_errors():
            await self._store.put_async(name, content, use_multipart=False)

    async def get(self, name: str, part: range | None = None) -> bytes | memoryview:
        with self._translating_errors(name):
            try:
                found = await self._store.get_async(name, options={"range": (part.start, part.stop)} if part else {})
            except exceptions.GenericError as error:
                if part is not None and "416 Range Not Satisfiable" in str(error):
                    return b""
                raise
            return memoryview(await found.bytes_async())

    async def children(self, directory: str) -> list[str]:
        with self._translating_errors():
            found = await self._store.list_with_delimiter_async(directory or None)
        paths = [*(each["path"] for each in found["objects"]), *(f"{each}/" for each in found["common_prefixes"])]
        # Some stores list a directory's own placeholder.
        return sorted(path[len(directory) :] for path in paths if len(path) > len(directory))

    async def walk(self, directory: str) -> AsyncIterator[dict[str, int]]:
        with self._translating_errors():
            async for page in self._store.list(directory or None, chunk_size=_PAGE_OBJECTS):
                yield {each["path"]: each["size"] for each in page}

    async def delete(self, names: Sequence[str]) -> None:
        with self._translating_errors():
            try:
                await self._store.delete_async(list(names))
            except FileNotFoundError:
                # Unlike S3, the other clouds report a missing object, and then leave the rest.
                if len(names) > 1:
                    for name in names:
                        await self.delete([name])

    @contextmanager
    def _translating_errors(self, wanted: str = "") -> Iterator[None]:
        try:
            yield
        except (exceptions.BaseError, OSError, ValueError) as error:
            text, _, source = str(error).partition("\n\nDebug source")
            code = match[1] if (match := _ERROR_CODE.search(text)) else ""
            if code == "NoSuchBucket":
                raise StoreError(f"the bucket of {self._settings.location} does not exist: create it") from None
            if isinstance(error, FileNotFoundError) and wanted:
                raise ObjectMissing(wanted) from None
            keys_source = "" if self._access is None else f"; the keys come from {self._access.keys_source}"
            is_denied = isinstance(error, exceptions.PermissionDeniedError | exceptions.UnauthenticatedError)
            if is_denied or "403 Forbidden" in text:
                raise StoreError(f"{_REFUSED} ({code or 'access denied'}){keys_source}") from None
            # The body of a response may repeat the keys.
            summary = _REQUEST.sub("", " ".join(text.partition("<")[0].split()))[:_MESSAGE_CHARS_MAX]
            if not code and (match := _OS_ERROR.search(source)):
                code = f"({match[1]})"
            elif match := _ERROR_MESSAGE.search(text):
                code += f": {self._without_keys(' '.join(match[1].split()))[:_MESSAGE_CHARS_MAX]}"
            message = f"the object store has failed: {summary} {code}".rstrip()
            # The request that failed may be the one for a role's keys.
            has_keys = self._access is None or self._access.keys is not None
            raise StoreError(message if has_keys else message + keys_source) from None

    def _without_keys(self, text: str) -> str:
        keys = () if self._access is None else self._access.keys or ()
        for key in filter(None, keys):
            text = text.replace(key, "[hidden]")
        return text
