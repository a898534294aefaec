"""The pages for settings and users allow for the ways in which Apache Kafka responds."""

import asyncio

import pytest

from client.admin.admin import Admin, ConfigResource, ResourceType
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages import configs, scram
from tests.unit.client.fake_cluster import FakeCluster
from tools.reports.setting_meanings import read_meanings
from tools.security.users import list_users


def test_a_setting_has_its_brokers_own_description_as_plain_text():
    def describe(_, request):
        text = 'See <a href="#x"><code>a</code></a>.<p>Use &lt;b&gt; or\n<name>.<br/>' * request.include_documentation
        entry = configs.DescribeConfigsResourceResult(name="num.io.threads", documentation=text)
        return configs.DescribeConfigsResponse(results=[configs.DescribeConfigsResult(configs=[entry])])

    async def main():
        async with FakeCluster(1) as fake, Admin({"bootstrap.servers": fake.bootstrap_servers}) as admin:
            fake.script(configs.DESCRIBE_CONFIGS, describe)
            return await read_meanings(admin, ConfigResource(ResourceType.BROKER, "1"))

    assert asyncio.run(main()) == {"num.io.threads": "See a. Use <b> or <name>."}


def test_a_login_that_may_not_list_users_is_told_so_without_the_request_that_gets_no_response():
    def deny(_, request):
        return scram.DescribeUserScramCredentialsResponse(error_code=ErrorCode.CLUSTER_AUTHORIZATION_FAILED)

    async def main():
        async with FakeCluster(1) as fake, Admin({"bootstrap.servers": fake.bootstrap_servers}) as admin:
            fake.script(scram.DESCRIBE_USER_SCRAM_CREDENTIALS, deny)
            with pytest.raises(KafkaError, match="CLUSTER_AUTHORIZATION_FAILED"):
                await list_users(admin)
            return fake.requests_of(scram.DESCRIBE_USER_SCRAM_CREDENTIALS)

    assert [request.users for request in asyncio.run(main())] == [[]]
