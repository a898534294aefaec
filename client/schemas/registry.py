"""A blocking client for any schema registry with Confluent's REST API."""

import base64
import json
import ssl
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import Any, Final, NamedTuple
from urllib.parse import SplitResult, quote, unquote, urlencode, urlsplit

from client.schemas.format import IMPORTED_BYTES_MAX, IMPORTS_MAX, InvalidSchema
from client.schemas.subject_names import split
from cluster.config.values import ConfigError
from cluster.net.tls_client import https_context

TIMEOUT_MS: Final = 10_000
_MEDIA_TYPE: Final = "application/vnd.schemaregistry.v1+json"
_RESPONSE_BYTES_MAX: Final = 32 * 2**20


class SchemaRegistryError(Exception):
    """A schema registry has refused a request, or cannot be reached."""

    #: The HTTP status, or 0 without a usable response.
    status: int
    #: The registry's code, such as 40401 for an unknown subject, or else the status.
    error_code: int

    def __init__(self, message: str, status: int = 0, error_code: int = 0) -> None:
        super().__init__(message)
        self.status = status
        self.error_code = error_code or status

    @property
    def is_outage(self) -> bool:
        """Whether the registry has failed, and has not refused the request."""
        return not 400 <= self.status < 500


class SchemaReference(NamedTuple):
    """A schema that another one imports. `name` is an Avro type's full name, a `.proto` file's path, or a `$ref`."""

    name: str
    subject: str
    version: int


class SchemaText(NamedTuple):
    """A schema as a registry takes it. `schema_type` is AVRO, PROTOBUF or JSON."""

    schema_type: str
    text: str
    references: Sequence[SchemaReference] = ()


class SchemaVersion(NamedTuple):
    """One version of a subject."""

    subject: str
    version: int
    id: int
    schema: SchemaText


class SchemaRegistry:
    """A client for any registry with Confluent's REST API. Threads may share it.

    All methods block, and raise SchemaRegistryError.
    """

    def __init__(
        self,
        url: str,
        *,
        username: str | None = None,
        password: str = "",
        tls: ssl.SSLContext | None = None,
        timeout_ms: int = TIMEOUT_MS,
    ) -> None:
        """`url` may be a comma list of instances, which are tried in turn, and may include `user:password@`.

        Without `tls`, HTTPS trusts the system's authorities. Raises ConfigError.
        """
        self._instances = [_parse_url(each.strip()) for each in url.split(",")]
        first = self._instances[0]
        if username is None and first.username is not None:
            username, password = unquote(first.username), unquote(first.password or "")
        self._headers = {"Accept": f"{_MEDIA_TYPE}, application/json", "Content-Type": _MEDIA_TYPE}
        # With this header, a lookup by id also names a subject and a version.
        self._headers["Confluent-Accept-Unknown-Properties"] = "true"
        if username is not None:
            self._headers["Authorization"] = f"Basic {base64.b64encode(f'{username}:{password}'.encode()).decode()}"
        self._tls = tls
        self._timeout_s = timeout_ms / 1000
        #: The open connections to each instance that no request is using, or None if connections are not reused.
        self._idle: defaultdict[SplitResult, list[HTTPConnection]] | None = None

    def subjects(self) -> list[str]:
        """Return the names of all subjects, sorted."""
        return sorted(self._call("GET", "/subjects", list))

    def versions(self, subject: str) -> list[int]:
        """Return the version numbers of a subject, oldest first."""
        return sorted(self._call("GET", f"/subjects/{_quoted(subject)}/versions", list))

    def version(self, subject: str, version: int | None = None) -> SchemaVersion:
        """Return one version of a subject, by default the latest."""
        return _version_of(self._call("GET", f"/subjects/{_quoted(subject)}/versions/{version or 'latest'}", dict))

    def schema(self, id: int | str, subject: str = "") -> SchemaText:
        """Return the schema with this id or GUID. Each context has its own ids, and `subject` selects the context."""
        return self.find(id, subject).schema

    def find(self, id: int | str, subject: str = "") -> SchemaVersion:
        """Like `schema`, but return a version that has the schema, if possible one of `subject`.

        What the registry does not tell is "" or 0.
        """
        if isinstance(id, str):
            entry = self._call("GET", f"/schemas/guids/{_quoted(id)}", dict)
        else:
            try:
                entry = self._call("GET", f"/schemas/ids/{id}", dict, subject=subject) | {"id": id}
            except SchemaRegistryError as error:
                # Some registries find only the subject's own ids.
                if error.status not in (403, 404) or subject == context_of(subject):
                    raise
                return self.find(id, context_of(subject))
        told = {name: value for name, value in entry.items() if value is not None}
        return _version_of({"subject": context_of(subject), "version": 0, "id": 0} | told)

    def referrers(self, subject: str, version: int) -> list[int]:
        """Return the ids of the schemas that import a version."""
        return sorted(self._call("GET", f"/subjects/{_quoted(subject)}/versions/{version}/referencedby", list))

    def register(self, subject: str, schema: SchemaText) -> int:
        """Add a version unless the subject has this schema already. Return the schema's id."""
        return _number(self._call("POST", f"/subjects/{_quoted(subject)}/versions", dict, schema), "id")

    def look_up(self, subject: str, schema: SchemaText) -> SchemaVersion:
        """Return the version of the subject that is this schema."""
        return _version_of(self._call("POST", f"/subjects/{_quoted(subject)}", dict, schema))

    def check(self, subject: str, schema: SchemaText) -> list[str]:
        """Return the reasons why `register` would refuse the schema; none if the schema is compatible."""
        path = f"/compatibility/subjects/{_quoted(subject)}/versions"
        verdict = self._call("POST", path, dict, schema, verbose="true")
        if verdict.get("is_compatible") is True:
            return []
        return [str(each) for each in verdict.get("messages") or ["the registry gives no reason"]]

    def compatibility(self, subject: str = "") -> str:
        """Return the level that applies to a subject, such as BACKWARD, or without a subject the default."""
        try:
            config = self._call("GET", _config_path(subject), dict, defaultToGlobal="true")
        except SchemaRegistryError as error:
            if error.status != 404:
                raise
            config = {}
        return str(config.get("compatibilityLevel") or self._call("GET", "/config", dict).get("compatibilityLevel"))

    def set_compatibility(self, subject: str, level: str) -> None:
        """Set the level of a subject, or with "" the default."""
        self._call("PUT", _config_path(subject), dict, {"compatibility": level})

    def delete(self, subject: str, version: int | None = None, *, permanent: bool = False) -> list[int]:
        """Delete one version, or else all. Return their numbers. Only what is deleted can be deleted permanently."""
        path = f"/subjects/{_quoted(subject)}" + ("" if version is None else f"/versions/{version}")
        deleted = self._call("DELETE", path, list if version is None else int, permanent=str(permanent).lower())
        return list(deleted) if version is None else [deleted]

    def imports(self, schema: SchemaText, subject: str = "") -> dict[str, str]:
        """Return the texts of all direct and indirect references by name, each after those that it imports.

        References are in the context of `subject`, the schema's own, unless they name another.
        """
        texts: dict[str, str] = {}
        seen: set[str] = set()
        size = 0
        chain = [("", schema, iter(schema.references), subject)]
        while chain:
            reference = next(chain[-1][2], None)
            if reference is None:
                name, finished, _, _ = chain.pop()
                if chain:
                    texts[name] = finished.text
            elif reference.name not in seen:
                seen.add(reference.name)
                owner = ("" if context_of(reference.subject) else context_of(chain[-1][3])) + reference.subject
                path = f"/subjects/{_quoted(owner)}/versions/{reference.version}"
                imported = _schema_of(self._call("GET", path, dict, deleted="true"))
                size += len(imported.text)
                if len(seen) > IMPORTS_MAX or size > IMPORTED_BYTES_MAX:
                    raise InvalidSchema(
                        f"the schema imports more than {IMPORTS_MAX:,} schemas or {IMPORTED_BYTES_MAX:,} bytes"
                    )
                chain.append((reference.name, imported, iter(imported.references), owner))
        return texts

    @contextmanager
    def reusing_connections(self) -> Iterator[None]:
        """Keep connections open during the block. A request is repeated if its connection has been closed meanwhile."""
        idle = self._idle = defaultdict(list)
        try:
            yield
        finally:
            self._idle = None
            for connection in (each for connections in idle.values() for each in connections):
                connection.close()

    def _call(
        self, method: str, path: str, expected: type, content: SchemaText | dict[str, Any] | None = None, **query: str
    ) -> Any:
        fields = _request_of(content) if isinstance(content, SchemaText) else content
        body = None if fields is None else json.dumps(fields).encode()
        query = {name: value for name, value in query.items() if value}
        path += f"?{urlencode(query)}" if query else ""
        *others, last = self._instances
        for instance in others:
            try:
                return self._request(instance, method, path, body, expected)
            except SchemaRegistryError as error:
                if not error.is_outage:
                    raise
        return self._request(last, method, path, body, expected)

    def _request(self, instance: SplitResult, method: str, path: str, body: bytes | None, expected: type) -> Any:
        host = instance.netloc.rpartition("@")[2]
        address = f"{instance.scheme}://{host}{instance.path}"
        request = method, instance.path.rstrip("/") + path, body
        try:
            if (idle := self._take_idle(instance)) is not None:
                # The registry may have closed the connection.
                with suppress(ConnectionError, ssl.SSLEOFError):
                    return _content(address, *self._exchange(instance, idle, *request), expected)
            connection = self._connection(instance.scheme, host)
            return _content(address, *self._exchange(instance, connection, *request), expected)
        except ssl.SSLCertVerificationError as error:
            cause = f"the certificate of the schema registry {address} was rejected: {error.verify_message}"
            raise SchemaRegistryError(f"{cause} -> name the authority that issued the certificate") from None
        except (OSError, HTTPException, UnicodeError) as error:
            cause = f"the schema registry {address} does not respond: {getattr(error, 'strerror', None) or error}"
            raise SchemaRegistryError(f"{cause} -> check the address, and that the registry is running") from None

    def _take_idle(self, instance: SplitResult) -> HTTPConnection | None:
        """Another thread may take the last connection at any moment, so only `pop` can tell whether one is left."""
        try:
            return None if (idle := self._idle) is None else idle[instance].pop()
        except IndexError:
            return None

    def _exchange(
        self, instance: SplitResult, connection: HTTPConnection, method: str, path: str, body: bytes | None
    ) -> tuple[int, bytes]:
        """Return the status and the body. The connection is then idle, or closed."""
        is_kept = False
        try:
            connection.request(method, path, body, self._headers)
            with connection.getresponse() as response:
                data = response.read(_RESPONSE_BYTES_MAX)
                if (idle := self._idle) is not None and (is_kept := response.isclosed()):
                    idle[instance].append(connection)
                return response.status, data
        finally:
            if not is_kept:
                connection.close()

    def _connection(self, scheme: str, host: str) -> HTTPConnection:
        if scheme == "http":
            return HTTPConnection(host, timeout=self._timeout_s)
        self._tls = self._tls or https_context()
        return HTTPSConnection(host, timeout=self._timeout_s, context=self._tls)


def context_of(subject: str) -> str:
    """Return the prefix that names a subject's context, such as `:.dev:`, or "" if there is none."""
    prefix = subject.removesuffix(split(subject)[1])
    return prefix if prefix.endswith(":") else ""


def _config_path(subject: str) -> str:
    return f"/config/{_quoted(subject)}" if subject else "/config"


def _content(address: str, status: int, data: bytes, expected: type) -> Any:
    try:
        content = json.loads(data)
    except (ValueError, RecursionError):
        content = None
    if status == 200 and isinstance(content, expected):
        return content
    if status == 401:
        raise SchemaRegistryError(f"the schema registry {address} needs a valid user and password", status)
    if status >= 400 and isinstance(content, dict) and isinstance(content.get("error_code"), int):
        raise SchemaRegistryError(str(content.get("message")), status, content["error_code"])
    raise SchemaRegistryError(f"the response of {address} (status {status}) is not that of a schema registry")


def _parse_url(url: str) -> SplitResult:
    try:
        parts = urlsplit(url)
        if parts.scheme in ("http", "https") and parts.hostname and parts.port != 0 and " " not in url:
            return parts
    except ValueError:
        pass
    # The text may include a password, so the message does not repeat it.
    raise ConfigError("the address of a schema registry has the form http://HOST:PORT or https://HOST:PORT")


def _quoted(name: str) -> str:
    return quote(name, safe="")


def _request_of(schema: SchemaText) -> dict[str, Any]:
    references = [SchemaReference(*each)._asdict() for each in schema.references]
    return {"schemaType": schema.schema_type, "schema": schema.text, "references": references}


def _number(entry: dict[str, Any], name: str) -> int:
    if not isinstance(value := entry.get(name), int):
        raise SchemaRegistryError(f"the response of the schema registry has no {name}")
    return value


def _schema_of(entry: dict[str, Any]) -> SchemaText:
    if not isinstance(entry.get("schema"), str):
        raise SchemaRegistryError("the response of the schema registry has no schema")
    references = [
        SchemaReference(str(each.get("name")), str(each.get("subject")), _number(each, "version"))
        for each in entry.get("references") or ()
    ]
    return SchemaText(entry.get("schemaType") or "AVRO", entry["schema"], tuple(references))


def _version_of(entry: dict[str, Any]) -> SchemaVersion:
    return SchemaVersion(str(entry.get("subject")), _number(entry, "version"), _number(entry, "id"), _schema_of(entry))
