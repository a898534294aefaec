from collections.abc import Callable

from cluster.records.batch import Batches, BatchHeader
from cluster.seams import Buffer

def bind_functions(
    cls: type[BatchHeader], fields: tuple[str, ...], crc32c: Callable[[Buffer], int], /
) -> tuple[
    Callable[[Buffer, int], BatchHeader],
    Callable[[Buffer, int], tuple[Batches, int]],
    Callable[[Buffer, int, int, int, int], tuple[int, int]],
]: ...
