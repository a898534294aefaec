"""A REST proxy that runs as a process, with a small HTTP client."""

import socket
import uuid
from contextlib import contextmanager
from pathlib import Path

import httpx

from tests.e2e.harness import blumfeld

PAGE = (Path(__file__).parents[3] / "docs" / "rest-proxy.md").read_text()


class Proxy:
    def __init__(self, url, directory=None, **options):
        self.directory = directory
        self.http = httpx.Client(base_url=url, timeout=90, trust_env=False, **options)

    def call(self, method, path, body=None, **options):
        response = self.http.request(method, path, json=body, **options)
        assert response.is_success, response.text
        return response.json() if response.content else None

    def code(self, method, path, body=None, **options):
        response = self.http.request(method, path, json=body, **options)
        code = response.json()["error_code"]
        assert str(code).startswith(str(response.status_code))
        return code

    def topic(self, *options):
        name = uuid.uuid4().hex
        partitions = () if "-p" in options else ("-p", "1")
        blumfeld("topic", "create", name, *partitions, *options, "--dir", str(self.directory))
        return name

    def post(self, topic, records, format_name="json", **fields):
        headers = {"content-type": f"application/vnd.kafka.{format_name}.v2+json"}
        return self.http.post(f"/topics/{topic}", json={"records": records, **fields}, headers=headers)

    def write(self, topic, values, **fields):
        response = self.post(topic, [{"value": each, **fields} for each in values])
        assert response.status_code == 200, response.text

    def stored(self, topic, **parameters):
        return self.call("GET", f"/topics/{topic}/partitions/0/records", params={"timeout": 0, **parameters})

    def instance(self, group, topic=None, **settings):
        settings = {"format": "json", "auto.offset.reset": "earliest", **settings}
        uri = self.call("POST", f"/consumers/{group}", settings)["base_uri"]
        if topic is not None:
            self.call("POST", f"{uri}/subscription", {"topics": [topic]})
        return uri

    def read(self, uri, **parameters):
        return [each["value"] for each in self.call("GET", f"{uri}/records", params={"timeout": 60_000, **parameters})]

    def committed(self, uri, topic):
        body = {"partitions": [{"topic": topic, "partition": 0}]}
        return [each["offset"] for each in self.call("GET", f"{uri}/offsets", body)["offsets"]]

    @contextmanager
    def events(self, topic, last_id=None, **parameters):
        def parse(lines):
            event = {}
            for line in lines:
                if line:
                    event[line.partition(": ")[0]] = line.partition(": ")[2]
                elif event:
                    yield event
                    event = {}

        headers = {} if last_id is None else {"last-event-id": last_id}
        with self.http.stream("GET", f"/topics/{topic}/events", params=parameters, headers=headers) as response:
            assert response.status_code == 200, response.read()
            yield (each for each in parse(response.iter_lines()) if "id" in each or "data" in each)

    @contextmanager
    def raw_get(self, path):
        with socket.socket() as raw:
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            raw.connect((self.http.base_url.host, self.http.base_url.port))
            raw.sendall(f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".encode())
            yield raw
