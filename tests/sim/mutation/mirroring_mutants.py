"""The mutants of the mirror and its switch, which `mutants.py` lists."""

from unittest.mock import AsyncMock

from cluster.records.batch import parse_header
from tools.mirror import partition, switch
from tools.mirror.groups import GroupCopy


def offsets_are_mirrored_before_their_output(patch):
    patch.setattr(GroupCopy, "_topics_behind", AsyncMock(return_value=set()))


def the_switch_copies_no_offsets(patch):
    patch.setattr(switch, "_final_groups", AsyncMock(return_value={}))


def a_restarted_mirror_compares_leader_epochs(patch):
    patch.setattr(partition, "is_same_batch", lambda copied, original: parse_header(copied) == parse_header(original))
