"""Which value of a key holds if the brokers' files differ."""

from dataclasses import replace

import pytest

from broker.agreement.settings import AgreedSettings
from cluster.config.differences import agreed_values_of
from cluster.config.keys import BROKER_KEYS
from cluster.config.policies import Own
from cluster.config.properties import BrokerProperties
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType

IMAGE = replace(MetadataImage(), brokers=dict.fromkeys((1, 2, 3)))


def settings_of(own, *others):
    settings = AgreedSettings(1, BrokerProperties.of(own))
    for broker_id, file in enumerate(others, 2):
        settings.on_file(broker_id, agreed_values_of(BrokerProperties.of(file)))
    return settings


def test_only_keys_without_effect_have_no_policy():
    assert [name for name, key in BROKER_KEYS.items() if (key.differing is Own.UNUSED) != key.inert] == []


@pytest.mark.parametrize(
    ("name", "texts", "expected"),
    [
        ("log.retention.ms", ("5", "-1", "7"), "-1"),
        ("log.retention.ms", ("5", "10", "7"), "10"),
        ("log.cleanup.policy", ("delete,compact", "compact, delete", "delete"), "delete"),
        ("log.cleanup.policy", ("compact", "delete", "delete"), ""),
        ("log.message.timestamp.type", ("LogAppendTime", "CreateTime", "CreateTime"), "CreateTime"),
        ("group.min.session.timeout.ms", ("9", "10", "8"), "8"),
    ],
)
def test_the_value_that_keeps_or_accepts_more_holds(name, texts, expected):
    assert settings_of(*({name: text} for text in texts)).values(IMAGE)[name] == expected


def test_the_same_retention_in_another_unit_is_no_difference():
    settings = settings_of({"log.retention.hours": "1"}, {"log.retention.minutes": "60"})
    assert list(settings.differences(IMAGE)) == []


def test_a_difference_names_the_files_and_the_dynamic_configs():
    image = replace(IMAGE, configs={(ResourceType.BROKER, "3"): {"log.retention.ms": "5"}})
    assert list(settings_of({}, {}, {}).differences(image)) == [
        "log.retention.ms is '-1' in the files of brokers 1, 2, and '5' in the dynamic config of broker 3 "
        "(a file may have it as log.retention.minutes or log.retention.hours). The brokers use '-1'"
    ]


def test_an_unregistered_broker_and_a_value_of_a_later_release_do_not_count():
    settings = settings_of({}, {"log.retention.ms": "-1"})
    settings.on_file(3, {"log.retention.ms": "for ever", "new.key": "1"})
    assert settings.values(IMAGE)["log.retention.ms"] == "-1"
    assert settings.values(replace(IMAGE, brokers=dict.fromkeys((1, 3))))["log.retention.ms"] == "-1"
