"""Builds a share partition's window, and acquires and acknowledges its records."""

from broker.share.acknowledgements import Acknowledgement
from broker.share.settings import DeliverySettings
from broker.share.window import DeliveryWindow
from cluster.wire.messages.share_fetch import AcknowledgeType

GAP, ACCEPT, RELEASE, REJECT, RENEW = AcknowledgeType


def window_of(**settings):
    return DeliveryWindow(DeliverySettings(**settings), 0)


def acquire(window, member, count, now_ms=0):
    wanted = window.next_fetch(count)
    acquired = window.acquire(member, wanted[0], wanted[-1], now_ms)[0] if wanted else []
    return [(each.first_offset, each.last_offset, each.delivery_count) for each in acquired]


def acknowledge(window, member, *ranges, now_ms=0, stored=True):
    window.acknowledge(member, [Acknowledgement(*each) for each in ranges], now_ms)
    if stored:
        window.stored_version = window.version
