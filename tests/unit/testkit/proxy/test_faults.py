"""Faults select the requests that they name, and the HTTP API refuses what cannot work."""

import pytest
from starlette.testclient import TestClient

from cluster.errors import ErrorCode
from cluster.host.rng import SystemRng
from cluster.wire.headers import encode_request, encode_response
from cluster.wire.messages.offsets import OffsetCommitRequest, OffsetCommitRequestTopic
from cluster.wire.registry import APIS
from testkit.proxy import relay
from testkit.proxy.calls import read_call
from testkit.proxy.refusals import ERRORS, refusal
from testkit.proxy.rules import Fault, Faults
from testkit.proxy.server import create_app

ID = SystemRng().uuid()
HOLD = {"action": "hold", "api": "Produce"}


def call_of(request, version):
    return read_call(b"".join(encode_request(request, version, 1, "app"))[4:], {ID: "orders"})


def post(fields, **headers):
    client = TestClient(create_app(Faults()), base_url="http://127.0.0.1")
    return client.post("/api/fault/add", json=fields, headers=headers)


@pytest.mark.parametrize("version", [9, 10], ids=["names", "topic ids"])
def test_every_selector_must_match(version):
    call = call_of(
        OffsetCommitRequest(group_id="g", topics=[OffsetCommitRequestTopic(name="orders", topic_id=ID)]), version
    )
    selectors, faults = {"topic": "orders", "group": "g", "client": "app"}, Faults()
    for name in selectors:
        faults.add(Fault("hold", "OffsetCommit", **selectors | {name: "other"}))
    fault = faults.add(Fault("hold", "offset-commit", after=1, count=1, **selectors))
    assert [faults.select(call), faults.select(call)] == [None, fault]
    fault.fired += 1
    assert faults.select(call) is None


def test_every_refusal_can_be_encoded():
    for api in APIS.values():
        for error in ERRORS.get(api.name, ()):
            for version in (api.versions[0], api.versions[-1]):
                assert encode_response(refusal(call_of(api.request(), version), ErrorCode[error], []), version, 1)


@pytest.mark.parametrize(
    ("fields", "advice"),
    [
        ({"api": "Prodcue"}, "such as Produce"),
        ({"topci": "t"}, "no field"),
        ({"group": "g"}, "client id"),
        ({"count": 0}, "from 1"),
        ({"action": "delay"}, "needs a delay"),
        ({"action": "refuse", "error": "PRODUCER_FENCED"}, "NOT_ENOUGH_REPLICAS"),
    ],
)
def test_an_impossible_fault_is_refused_with_advice(fields, advice):
    assert advice in post(HOLD | fields).json()["error"]


def test_a_web_page_cannot_add_a_fault():
    headers = [{}, {"origin": "http://page.test"}, {"host": "page.test"}, {"content-type": "text/plain"}]
    assert [post(HOLD, **each).status_code for each in headers] == [200, 403, 403, 415]


def test_the_choices_are_those_that_a_fault_accepts():
    choices = TestClient(create_app(Faults()), base_url="http://127.0.0.1").get("/api/fault/choices").json()
    assert (choices["actions"], len(choices["apis"])) == (["delay", "hold", "refuse", "lose-response"], len(APIS))
    assert choices["apis"]["Produce"]["selectors"] == ["topic", "client"]
    assert choices["apis"]["JoinGroup"]["selectors"] == ["group", "client"]
    for api, offered in choices["apis"].items():
        assert Fault("hold", api, **dict.fromkeys(offered["selectors"], "x")).api == api
        assert [Fault("refuse", api, error=error).error for error in offered["errors"]] == list(ERRORS.get(api, ()))


def test_the_proxy_forgets_old_topics_and_keeps_one_that_is_in_use(monkeypatch):
    monkeypatch.setattr(relay, "_TOPICS_MAX", 3)
    proxy = relay.Proxy()
    for number in range(6):
        proxy.remember_topic(ID, "orders")
        proxy.remember_topic(SystemRng().uuid(), f"test-{number}")
    assert set(proxy.topic_names.values()) == {"orders", "test-4", "test-5"}
