"""The registry's application on a topic in memory."""

import asyncio
import json
from types import SimpleNamespace

from node.registry.app import App
from node.registry.state import State


class MemoryStore:
    def __init__(self):
        self.state, self.log = State(), []
        deadline = SimpleNamespace(remaining_ms=lambda: 600_000)
        cluster = SimpleNamespace(metadata=SimpleNamespace(cluster_id="c"), deadline=lambda: deadline)
        self.topic = SimpleNamespace(cluster=cluster)

    async def catch_up(self, deadline):
        """Start from the compacted log, so that every response also tests what compaction leaves."""
        self.state = State()
        newest = {record.key: offset for offset, record in enumerate(self.log)}
        for record in (self.log[offset] for offset in sorted(newest.values())):
            if record.value is not None:
                assert self.state.replay(record, 0) is None

    async def change(self, decide, deadline):
        result, records = decide(self.state)
        self.log += records
        await self.catch_up(deadline)
        return result


class MemoryRegistry:
    def __init__(self, log=()):
        self.store = MemoryStore()
        self.store.log += log
        self._app = App(self.store, None)

    def __call__(self, line, **body):
        """Return the response to a line such as `GET /subjects`, or the code of the error."""
        status, response = self.request(line, body)
        return response if status < 300 else response["error_code"]

    def request(self, line, body, headers=()):
        """Return the status and the response."""
        method, target = line.split()
        path, _, query = target.encode().partition(b"?")
        sent = []

        async def receive():
            return {"type": "http.request", "body": json.dumps(body).encode()}

        async def send(message):
            sent.append(message)

        scope = {"type": "http", "method": method, "raw_path": path, "query_string": query, "headers": headers}
        asyncio.run(self._app(scope, receive, send))
        return sent[0]["status"], json.loads(sent[1]["body"] or b"null")
