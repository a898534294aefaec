"""The spellings of settings that librdkafka, aiokafka and kafka-python use. Those for security are in `security`."""

from typing import Final

#: Their name -> ours, for settings with the same meaning and unit.
FOREIGN_NAMES: Final = {
    "compression.codec": "compression.type",
    "fetch.message.max.bytes": "max.partition.fetch.bytes",
    "fetch.wait.max.ms": "fetch.max.wait.ms",
    "max.batch.size": "batch.size",
    "max.in.flight": "max.in.flight.requests.per.connection",
    "message.max.bytes": "max.request.size",
    "message.send.max.retries": "retries",
    "message.timeout.ms": "delivery.timeout.ms",
    "queue.buffering.max.ms": "linger.ms",
    "request.required.acks": "acks",
    "sasl.plain.password": "sasl.password",
    "sasl.plain.username": "sasl.username",
    "socket.timeout.ms": "request.timeout.ms",
    "ssl.cafile": "ssl.truststore.location",
    "ssl.certfile": "ssl.certificate.location",
    "ssl.keyfile": "ssl.key.location",
    "topic.metadata.refresh.interval.ms": "metadata.max.age.ms",
}

#: librdkafka's values of auto.offset.reset -> Kafka's.
FOREIGN_RESET_POLICIES: Final = {
    "smallest": "earliest",
    "beginning": "earliest",
    "largest": "latest",
    "end": "latest",
    "error": "none",
}

#: Their name -> what to do instead, for settings without an exact counterpart.
FOREIGN_ADVICE: Final = {
    name: advice
    for advice, names in {
        "use buffer.memory, in bytes": ("queue.buffering.max.kbytes", "queue.buffering.max.messages"),
        "use batch.size, in bytes": ("batch.num.messages",),
        "use max.partition.fetch.bytes": ("queued.max.messages.kbytes", "queued.min.messages"),
        "use retry.backoff.ms and retry.backoff.max.ms": ("reconnect.backoff.ms", "reconnect.backoff.max.ms"),
        "use max.poll.interval.ms": ("rebalance.timeout.ms",),
        "call lag to see whether a partition is read to its end": ("enable.partition.eof",),
        "pass a timeout to poll": ("consumer.timeout.ms",),
        "pass on_delivery to send": ("on.delivery", "dr.cb"),
        "use the logger blumfeld.client": ("debug", "error.cb", "log.level", "logger"),
        "use ssl.truststore.location and ssl.keystore.location": ("ssl.context",),
        "use sasl.oauthbearer.token, which may be a function": ("oauth.cb", "sasl.oauth.token.provider"),
        "omit it: versions are negotiated": ("api.version", "api.version.request", "broker.version.fallback"),
        "omit it: the client uses the running event loop": ("loop",),
        "it is a keyword argument of Producer, with an underscore": ("key.serializer", "value.serializer"),
        "it is a keyword argument of consumers, with an underscore": ("key.deserializer", "value.deserializer"),
    }.items()
    for name in names
}
