from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class FollowerFrame(_message.Message):
    __slots__ = ("hello", "subscribe", "unsubscribe", "ack_handles", "ack_offsets", "echo", "rows")
    HELLO_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIBE_FIELD_NUMBER: _ClassVar[int]
    UNSUBSCRIBE_FIELD_NUMBER: _ClassVar[int]
    ACK_HANDLES_FIELD_NUMBER: _ClassVar[int]
    ACK_OFFSETS_FIELD_NUMBER: _ClassVar[int]
    ECHO_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    hello: Hello
    subscribe: _containers.RepeatedCompositeFieldContainer[Subscribe]
    unsubscribe: _containers.RepeatedScalarFieldContainer[int]
    ack_handles: _containers.RepeatedScalarFieldContainer[int]
    ack_offsets: _containers.RepeatedScalarFieldContainer[int]
    echo: int
    rows: bytes
    def __init__(self, hello: _Optional[_Union[Hello, _Mapping]] = ..., subscribe: _Optional[_Iterable[_Union[Subscribe, _Mapping]]] = ..., unsubscribe: _Optional[_Iterable[int]] = ..., ack_handles: _Optional[_Iterable[int]] = ..., ack_offsets: _Optional[_Iterable[int]] = ..., echo: _Optional[int] = ..., rows: _Optional[bytes] = ...) -> None: ...

class Hello(_message.Message):
    __slots__ = ("broker_id", "broker_epoch", "echoes", "reads_short_frames")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    ECHOES_FIELD_NUMBER: _ClassVar[int]
    READS_SHORT_FRAMES_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    echoes: bool
    reads_short_frames: bool
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., echoes: bool = ..., reads_short_frames: bool = ...) -> None: ...

class Subscribe(_message.Message):
    __slots__ = ("handle", "topic_id", "partition", "leader_epoch", "end_offset", "last_epoch", "acked_offset", "removals", "claimed_start_offset", "asks_for_epoch_end", "start_offset", "final_start_offset", "final_start_epoch")
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    LAST_EPOCH_FIELD_NUMBER: _ClassVar[int]
    ACKED_OFFSET_FIELD_NUMBER: _ClassVar[int]
    REMOVALS_FIELD_NUMBER: _ClassVar[int]
    CLAIMED_START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    ASKS_FOR_EPOCH_END_FIELD_NUMBER: _ClassVar[int]
    START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    FINAL_START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    FINAL_START_EPOCH_FIELD_NUMBER: _ClassVar[int]
    handle: int
    topic_id: bytes
    partition: int
    leader_epoch: int
    end_offset: int
    last_epoch: int
    acked_offset: int
    removals: Removals
    claimed_start_offset: int
    asks_for_epoch_end: bool
    start_offset: int
    final_start_offset: int
    final_start_epoch: int
    def __init__(self, handle: _Optional[int] = ..., topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., end_offset: _Optional[int] = ..., last_epoch: _Optional[int] = ..., acked_offset: _Optional[int] = ..., removals: _Optional[_Union[Removals, _Mapping]] = ..., claimed_start_offset: _Optional[int] = ..., asks_for_epoch_end: bool = ..., start_offset: _Optional[int] = ..., final_start_offset: _Optional[int] = ..., final_start_epoch: _Optional[int] = ...) -> None: ...

class Removals(_message.Message):
    __slots__ = ("purge_offset", "purge_stamp", "given_up")
    PURGE_OFFSET_FIELD_NUMBER: _ClassVar[int]
    PURGE_STAMP_FIELD_NUMBER: _ClassVar[int]
    GIVEN_UP_FIELD_NUMBER: _ClassVar[int]
    purge_offset: int
    purge_stamp: int
    given_up: _containers.RepeatedCompositeFieldContainer[Span]
    def __init__(self, purge_offset: _Optional[int] = ..., purge_stamp: _Optional[int] = ..., given_up: _Optional[_Iterable[_Union[Span, _Mapping]]] = ...) -> None: ...

class Span(_message.Message):
    __slots__ = ("leader_epoch", "first_offset", "next_offset")
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    FIRST_OFFSET_FIELD_NUMBER: _ClassVar[int]
    NEXT_OFFSET_FIELD_NUMBER: _ClassVar[int]
    leader_epoch: int
    first_offset: int
    next_offset: int
    def __init__(self, leader_epoch: _Optional[int] = ..., first_offset: _Optional[int] = ..., next_offset: _Optional[int] = ...) -> None: ...

class LeaderFrame(_message.Message):
    __slots__ = ("handles", "high_watermarks", "log_start_offsets", "lengths", "refusals", "echo", "rows", "batches")
    HANDLES_FIELD_NUMBER: _ClassVar[int]
    HIGH_WATERMARKS_FIELD_NUMBER: _ClassVar[int]
    LOG_START_OFFSETS_FIELD_NUMBER: _ClassVar[int]
    LENGTHS_FIELD_NUMBER: _ClassVar[int]
    REFUSALS_FIELD_NUMBER: _ClassVar[int]
    ECHO_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    BATCHES_FIELD_NUMBER: _ClassVar[int]
    handles: _containers.RepeatedScalarFieldContainer[int]
    high_watermarks: _containers.RepeatedScalarFieldContainer[int]
    log_start_offsets: _containers.RepeatedScalarFieldContainer[int]
    lengths: _containers.RepeatedScalarFieldContainer[int]
    refusals: _containers.RepeatedCompositeFieldContainer[Refusal]
    echo: int
    rows: bytes
    batches: bytes
    def __init__(self, handles: _Optional[_Iterable[int]] = ..., high_watermarks: _Optional[_Iterable[int]] = ..., log_start_offsets: _Optional[_Iterable[int]] = ..., lengths: _Optional[_Iterable[int]] = ..., refusals: _Optional[_Iterable[_Union[Refusal, _Mapping]]] = ..., echo: _Optional[int] = ..., rows: _Optional[bytes] = ..., batches: _Optional[bytes] = ...) -> None: ...

class Refusal(_message.Message):
    __slots__ = ("handle", "error_code", "diverging_epoch", "diverging_end_offset", "log_start_offset", "removals", "producers", "cause", "segment_base_offsets", "epochs", "high_watermark")
    class Cause(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        UNNAMED: _ClassVar[Refusal.Cause]
        METADATA_DIFFERS: _ClassVar[Refusal.Cause]
        DIVERGED: _ClassVar[Refusal.Cause]
        BELOW_LOG_START: _ClassVar[Refusal.Cause]
        EPOCH_EVICTED: _ClassVar[Refusal.Cause]
        MISSED_PURGE: _ClassVar[Refusal.Cause]
        MISSED_GIVE_UP: _ClassVar[Refusal.Cause]
        LEADER_DAMAGED: _ClassVar[Refusal.Cause]
        ABOVE_LOG_START: _ClassVar[Refusal.Cause]
    UNNAMED: Refusal.Cause
    METADATA_DIFFERS: Refusal.Cause
    DIVERGED: Refusal.Cause
    BELOW_LOG_START: Refusal.Cause
    EPOCH_EVICTED: Refusal.Cause
    MISSED_PURGE: Refusal.Cause
    MISSED_GIVE_UP: Refusal.Cause
    LEADER_DAMAGED: Refusal.Cause
    ABOVE_LOG_START: Refusal.Cause
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    ERROR_CODE_FIELD_NUMBER: _ClassVar[int]
    DIVERGING_EPOCH_FIELD_NUMBER: _ClassVar[int]
    DIVERGING_END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    LOG_START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    REMOVALS_FIELD_NUMBER: _ClassVar[int]
    PRODUCERS_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    SEGMENT_BASE_OFFSETS_FIELD_NUMBER: _ClassVar[int]
    EPOCHS_FIELD_NUMBER: _ClassVar[int]
    HIGH_WATERMARK_FIELD_NUMBER: _ClassVar[int]
    handle: int
    error_code: int
    diverging_epoch: int
    diverging_end_offset: int
    log_start_offset: int
    removals: Removals
    producers: bytes
    cause: Refusal.Cause
    segment_base_offsets: _containers.RepeatedScalarFieldContainer[int]
    epochs: _containers.RepeatedCompositeFieldContainer[Span]
    high_watermark: int
    def __init__(self, handle: _Optional[int] = ..., error_code: _Optional[int] = ..., diverging_epoch: _Optional[int] = ..., diverging_end_offset: _Optional[int] = ..., log_start_offset: _Optional[int] = ..., removals: _Optional[_Union[Removals, _Mapping]] = ..., producers: _Optional[bytes] = ..., cause: _Optional[_Union[Refusal.Cause, str]] = ..., segment_base_offsets: _Optional[_Iterable[int]] = ..., epochs: _Optional[_Iterable[_Union[Span, _Mapping]]] = ..., high_watermark: _Optional[int] = ...) -> None: ...

class ReadViewRequest(_message.Message):
    __slots__ = ("broker_id", "disk")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    DISK_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    disk: DiskView
    def __init__(self, broker_id: _Optional[int] = ..., disk: _Optional[_Union[DiskView, _Mapping]] = ...) -> None: ...

class DiskView(_message.Message):
    __slots__ = ("sync_ms", "slow_ms", "faster_brokers")
    SYNC_MS_FIELD_NUMBER: _ClassVar[int]
    SLOW_MS_FIELD_NUMBER: _ClassVar[int]
    FASTER_BROKERS_FIELD_NUMBER: _ClassVar[int]
    sync_ms: float
    slow_ms: float
    faster_brokers: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, sync_ms: _Optional[float] = ..., slow_ms: _Optional[float] = ..., faster_brokers: _Optional[_Iterable[int]] = ...) -> None: ...

class BrokerView(_message.Message):
    __slots__ = ("broker_id", "wall_ms", "metadata_offset", "settings", "is_out_of_descriptors", "disk")
    class SettingsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    WALL_MS_FIELD_NUMBER: _ClassVar[int]
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    IS_OUT_OF_DESCRIPTORS_FIELD_NUMBER: _ClassVar[int]
    DISK_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    wall_ms: int
    metadata_offset: int
    settings: _containers.ScalarMap[str, str]
    is_out_of_descriptors: bool
    disk: DiskView
    def __init__(self, broker_id: _Optional[int] = ..., wall_ms: _Optional[int] = ..., metadata_offset: _Optional[int] = ..., settings: _Optional[_Mapping[str, str]] = ..., is_out_of_descriptors: bool = ..., disk: _Optional[_Union[DiskView, _Mapping]] = ...) -> None: ...
