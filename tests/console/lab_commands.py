"""Changes the cluster behind a console."""

from blumfeld.sync import Producer
from tests.e2e.harness import blumfeld


def command(lab, *words, check=True):
    return blumfeld(*words, "-b", lab[0].bootstrap, check=check)


def fill(lab, topic, values, *, partitions=1, **configs):
    lab[0].create_topic(topic, partitions=partitions, **configs)
    with Producer(bootstrap_servers=lab[0].bootstrap) as producer:
        for value in values:
            producer.send(topic, str(value), partition=0)
