"""Each sample of a profile is charged to one part."""

import pytest
import samples


@pytest.mark.parametrize(
    ("stack", "part"),
    [
        (["ext4_write", "__x64_sys_pwrite64", "CPyDef_segment___Segment___append"], "`pwrite`"),
        (["clear_page", "get_page_from_freelist", "__arm64_sys_pwrite64"], "new pages for `pwrite`"),
        (["tcp_recvmsg", "ksys_read", "uv__read"], "`read`"),
        (["_crc32c", "CPyDef_batch___checksum_matches", "CPyDef_validator___check"], "`batch.checksum_matches`"),
        (["CPyDef_partition___Partition____advance"], "`Partition._advance`"),
        (["_PyEval_EvalFrameDefault", "uv_run"], "event loop and plain Python"),
    ],
)
def test_the_innermost_known_function_is_charged(stack, part):
    assert samples.part_of(stack) == part


def test_shares_are_of_the_time_that_was_used():
    threads = {"swapper": "idle", "application": "poll", "broker-1": "ksys_read", "broker-2": "ksys_write", "perf": "a"}
    text = "".join(f"{thread} \n\tffff {name}\n\t12ab [unknown]\n\n" for thread, name in threads.items())
    assert samples.table_row("w", samples.parse(text)) == "| w | 25 % | 50 % | `read` 50 %, `write` 50 % |"
