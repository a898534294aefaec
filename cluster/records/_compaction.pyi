from cluster.seams import Buffer

def put_keys(
    table: bytearray,
    secret: tuple[int, int],
    payload: Buffer,
    record_count: int,
    base_offset: int,
    start_offset: int,
    /,
) -> int: ...
def keep_latest(
    table: bytearray,
    secret: tuple[int, int],
    payload: Buffer,
    record_count: int,
    base_offset: int,
    end_offset: int,
    keeps_tombstones: bool,
    keeps_keyless: bool,
    /,
) -> tuple[bytes, int, bool, int] | None: ...
def move_keys(source: bytearray, target: bytearray, /) -> None: ...
