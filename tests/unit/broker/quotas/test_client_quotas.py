"""Client quotas: which quota applies, which clients share it, and how long a client is throttled."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.quotas import client_quotas
from broker.quotas.client_quotas import ClientQuotas
from broker.quotas.token_bucket import BURST_MS, TokenBucket
from cluster.security.quotas import QuotaEntity, QuotaPart

KEY = "producer_byte_rate"


def _entity(**names: str | None) -> QuotaEntity:
    """Return a quota entity. A name of None means the default entity of that type."""
    return QuotaEntity(
        parts=tuple(
            QuotaPart(kind=kind.replace("_", "-"), name=name or "", is_default=name is None)
            for kind, name in sorted(names.items())
        )
    )


#: The most specific first, as KIP-55 orders them. The numbers are the rates.
ORDER = [
    _entity(user="alice", client_id="app"),
    _entity(user="alice", client_id=None),
    _entity(user="alice"),
    _entity(user=None, client_id="app"),
    _entity(user=None, client_id=None),
    _entity(user=None),
    _entity(client_id="app"),
    _entity(client_id=None),
]


@given(st.sets(st.integers(0, len(ORDER) - 1), min_size=1))
def test_the_most_specific_matching_quota_applies(present):
    of_all = ClientQuotas()
    of_all.follow({ORDER[index]: {KEY: index + 1.0} for index in present} | {_entity(user="bob"): {KEY: 99.0}})
    assert of_all.of("alice", "app", 0).produce.rate == min(present) + 1


@pytest.mark.parametrize(
    ("entity", "together", "apart"),
    [
        (_entity(user="alice"), [("alice", "a"), ("alice", "b")], []),
        (_entity(user=None), [("alice", "a"), ("alice", "b")], [("bob", "a")]),
        (_entity(client_id=None), [("alice", "a"), ("bob", "a")], [("alice", "b")]),
        (_entity(user=None, client_id=None), [("alice", "a")], [("alice", "b"), ("bob", "a")]),
    ],
)
def test_the_quota_entity_determines_which_clients_share_a_bucket(entity, together, apart):
    of_all = ClientQuotas()
    of_all.follow({entity: {KEY: 1.0}})
    shares = {id(of_all.of(*client, 0).produce) for client in together}
    assert len(shares) == 1
    assert len(shares | {id(of_all.of(*client, 0).produce) for client in apart}) == 1 + len(apart)


def test_without_quotas_no_client_is_limited():
    of_all = ClientQuotas()
    assert of_all.of("alice", "app", 0) is client_quotas.UNLIMITED
    of_all.follow({_entity(user="bob"): {KEY: 1.0}})
    assert of_all.of("alice", "app", 0).produce is None


@given(uses=st.lists(st.integers(1, 5000), min_size=1, max_size=50), rate=st.integers(1, 5000))
def test_a_client_that_honors_throttle_times_gets_its_rate(uses, rate):
    """The tolerance covers the initial burst and the last request."""
    share, now_ms = TokenBucket(rate), 0.0
    for amount in uses:
        now_ms += share.use(amount, now_ms)
    assert sum(uses) <= rate * (now_ms + BURST_MS) / 1000 + 0.001
    assert sum(uses) + rate >= rate * now_ms / 1000


def test_a_deficit_survives_a_quota_change():
    of_all = ClientQuotas()
    of_all.follow({_entity(user="alice"): {KEY: 100.0}})
    share = of_all.of("alice", "", 0).produce
    assert share.use(620, 0) == 6000
    generation = of_all.generation
    of_all.follow({_entity(user="alice"): {KEY: 200.0}})
    assert of_all.generation > generation
    assert of_all.of("alice", "", 0).produce is share
    assert (share.rate, share.deficit_ms(1000)) == (200.0, 5000)
    of_all.follow({})
    assert of_all.of("alice", "", 0).produce is None


@pytest.mark.long
def test_buckets_of_arbitrary_client_ids_are_evicted_when_they_have_no_deficit():
    of_all = ClientQuotas()
    of_all.follow({_entity(client_id=None): {KEY: 10.0}})
    debtor = of_all.of("u", "debtor", 0).produce
    debtor.use(10**6, 0)
    generation = of_all.generation
    for number in range(client_quotas._BUCKETS_PRUNE_AT):
        of_all.of("u", str(number), 0)
    assert len(of_all._buckets) < 10
    assert of_all.of("u", "debtor", 0).produce is debtor
    assert of_all.generation > generation, "or two connections could have a share of their own each"


def test_a_connection_rate_quota_applies_per_address():
    of_all = ClientQuotas()
    of_all.follow({_entity(ip="10.0.0.1"): {"connection_creation_rate": 5.0}})
    assert (of_all.connection_rate_limit("10.0.0.1"), of_all.connection_rate_limit("10.0.0.2")) == (5.0, None)
