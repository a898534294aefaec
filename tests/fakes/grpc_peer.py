"""A `Net` that is grpcio on both sides: the reference for our HTTP/2, and what nodes before 0.3.0 ran."""

import asyncio
import errno

import grpc
import grpc.aio

from cluster.ids import Endpoint
from cluster.net.grpc_net import ACCEPTED_KEY, CHANNEL_OPTIONS, PEER_KEY, GrpcNet, GrpcStream
from cluster.seams import StreamBroken
from cluster.tasks.await_shared import await_shared

#: How long a handler may keep running after its stream broke.
_HANDLER_END_S = 5.0
_SERVER_OPTIONS = [
    *CHANNEL_OPTIONS,
    ("grpc.so_reuseport", 0),
    ("grpc.http2.min_ping_interval_without_data_ms", 500),
    ("grpc.http2.max_ping_strikes", 0),
]


class GrpcPeer(GrpcNet):
    """With `certificates` it uses mutual TLS. It believes the name that a caller gives."""

    def __init__(self, name, certificates=None):
        super().__init__(name, cluster_id=str)
        self._certificates = certificates
        self._handlers = _Handlers()
        self._server = None

    def serve_call(self, method, handler):
        self._handlers.calls[f"/{method}"] = handler

    def serve_stream(self, method, handler):
        self._handlers.streams[f"/{method}"] = handler

    async def start(self, listen):
        server = grpc.aio.server(handlers=[self._handlers], options=_SERVER_OPTIONS)
        try:
            port = self._bind(server, str(listen))
        except RuntimeError as error:
            raise OSError(errno.EADDRINUSE, f"cannot listen on {listen}: {error}") from None
        await server.start()
        self._server = server
        return Endpoint(listen.host, port)

    async def stop(self):
        await super().stop()
        if self._server is not None:
            await self._server.stop(grace=None)
            self._server = None
            if self._handlers.tasks:
                await asyncio.wait(self._handlers.tasks, timeout=_HANDLER_END_S)
            # gRPC wraps each handler in a task that ends one loop iteration later. If the loop closed first, gRPC would
            # print a traceback for each.
            await asyncio.sleep(0)

    def _bind(self, server, address):
        own = self._certificates
        if own is None:
            return server.add_insecure_port(address)
        key_pairs = [(own.private_key, own.chain)]
        credentials = grpc.ssl_server_credentials(key_pairs, own.ca_certificates, require_client_auth=True)
        return server.add_secure_port(address, credentials)

    def _dial(self, address):
        own = self._certificates
        if own is None:
            return super()._dial(address)
        credentials = grpc.ssl_channel_credentials(own.ca_certificates, own.private_key, own.chain)
        return grpc.aio.secure_channel(address, credentials, options=self._options)


class _Handlers(grpc.GenericRpcHandler):
    """Maps gRPC method names to the registered handlers."""

    def __init__(self):
        self.calls = {}
        self.streams = {}
        #: The tasks in which gRPC runs the handlers.
        self.tasks = set()

    def service(self, handler_call_details):
        method = handler_call_details.method
        if method in self.calls:
            return grpc.unary_unary_rpc_method_handler(self._unary(self.calls[method]))
        if method in self.streams:
            return grpc.stream_stream_rpc_method_handler(self._bidirectional(self.streams[method]))
        return None

    def _enter(self):
        """Track the current handler task until it ends, and return it."""
        rpc = asyncio.current_task()
        self.tasks.add(rpc)
        rpc.add_done_callback(self.tasks.discard)
        return rpc

    def _unary(self, handler):
        async def run(request, context):
            self._enter()
            return await handler(_caller_name(context), request)

        return run

    def _bidirectional(self, handler):
        async def run(_requests, context):
            stream = GrpcStream(context.read, context.write, self._enter().cancel)
            await context.send_initial_metadata(((ACCEPTED_KEY, "true"),))
            # Use a separate task: gRPC cancels this one on disconnect, but the handler must get StreamBroken instead.
            inner = asyncio.ensure_future(handler(_caller_name(context), stream))
            try:
                await await_shared(inner)
            except (asyncio.CancelledError, StreamBroken):
                pass
            finally:
                stream.interrupt()
                _, stuck = await asyncio.wait([inner], timeout=_HANDLER_END_S)
                for task in stuck:
                    task.cancel()

        return run


def _caller_name(context):
    return dict(tuple(context.invocation_metadata() or ())).get(PEER_KEY, "")
