"""The container is not healthy until the topics of KAFKA_CREATE_TOPICS exist, and says what it waits for."""

import asyncio
import socket

from cli.container import topics, waiting
from cluster.config.container import parse_topics_to_create
from cluster.errors import ErrorCode
from cluster.wire.messages.topics import CREATE_TOPICS, CreatableTopicResult, CreateTopicsResponse
from deploy import health


def create(fake, text):
    reports = []
    return asyncio.run(
        topics.create_topics(fake.bootstrap_servers, parse_topics_to_create(text), reports.append)
    ), reports


def refusal(code):
    return lambda _, request: CreateTopicsResponse(
        topics=[CreatableTopicResult(name=request.topics[0].name, error_code=code, error_message="no")]
    )


def test_a_topic_that_needs_more_brokers_is_reported_and_holds_up_no_other(fake):
    fake.script(CREATE_TOPICS, refusal(ErrorCode.INVALID_REPLICATION_FACTOR))
    failed, (report,) = create(fake, "a:1:3,b:1:1")
    assert (failed, list(fake.topics)) == (0, ["b", "a"])
    assert report.startswith("topic a of KAFKA_CREATE_TOPICS is not created: ")
    assert "depends on this container's health" in report


def test_a_final_error_stays_in_the_report(fake):
    fake.script(CREATE_TOPICS, refusal(ErrorCode.INVALID_CONFIG))
    failed, reports = create(fake, "a,b")
    assert (failed, list(fake.topics), "INVALID_CONFIG" in reports[-1]) == (1, ["b"], True)


def test_an_existing_topic_is_compared_with_the_list(fake, caplog):
    fake.add_topic("a").configs["cleanup.policy"] = "delete"
    fake.add_topic("b")
    assert create(fake, "a:3:1:compact,b:1") == (0, [])
    (warning,) = (each.getMessage() for each in caplog.records if each.levelname == "WARNING")
    assert warning.endswith("it has partitions=1 instead of 3, cleanup.policy=delete instead of compact")


def test_the_health_check_fails_with_the_reason_for_waiting(tmp_path, monkeypatch, capsys):
    assert f"{health.FILE}-waiting" == waiting.WAITING_FILE
    monkeypatch.setattr(health, "FILE", tmp_path / "node")
    monkeypatch.setattr(waiting, "WAITING_FILE", f"{health.FILE}-waiting")
    with socket.create_server(("127.0.0.1", 0)) as server:
        health.FILE.write_text(f"127.0.0.1\n{server.getsockname()[1]}\n\n\n")
        waiting.report_waiting("topic a is missing")
        assert (health.main(), health.main(["--serving"])) == (1, 1)
        waiting.report_waiting(None)
        assert health.main(["--serving"]) == 0
    assert "topic a is missing" in capsys.readouterr().out
