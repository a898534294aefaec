from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Raw(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ReadErasuresRequest(_message.Message):
    __slots__ = ("after_sequence",)
    AFTER_SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    after_sequence: int
    def __init__(self, after_sequence: _Optional[int] = ...) -> None: ...

class ReadErasuresResponse(_message.Message):
    __slots__ = ("sequence", "erasures")
    class Erasure(_message.Message):
        __slots__ = ("topic_id", "partition", "offset")
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        OFFSET_FIELD_NUMBER: _ClassVar[int]
        topic_id: bytes
        partition: int
        offset: int
        def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., offset: _Optional[int] = ...) -> None: ...
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    ERASURES_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    erasures: _containers.RepeatedCompositeFieldContainer[ReadErasuresResponse.Erasure]
    def __init__(self, sequence: _Optional[int] = ..., erasures: _Optional[_Iterable[_Union[ReadErasuresResponse.Erasure, _Mapping]]] = ...) -> None: ...
