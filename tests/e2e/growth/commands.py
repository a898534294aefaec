"""How each command is run. An entry is a function of a `Site`, and of the block in which work is counted."""

import json
from contextlib import nullcontext

import click
from click.testing import CliRunner

from cli.main import COMMANDS, load_command, main
from client.admin.admin import NewTopic
from tests.e2e.growth import sites
from tests.e2e.growth.sites import SCHEMA, create_groups, create_users, running_copy, write_records

_ON_COPY = "--dir=COPY"


def all_commands(commands=None):
    for name, command in (commands or {name: load_command(name) for name in COMMANDS}).items():
        if isinstance(command, click.Group):
            yield from (f"{name} {each}" for each in all_commands(command.commands))
        else:
            yield name


def _run(site, line, new):
    """NEW is an unused name, and FILE an unused path. The other capitals stand for `size` names, or for a number.

    A line that ends with --dir=COPY runs on a new cluster, and SOURCE is the address of the site's cluster.
    """
    (schema := site.files / "order.avsc").write_text(SCHEMA)
    lists = {
        "TOPICS": site.topics,
        "GROUPS": site.groups,
        "IDS": site.ids,
        "NEW": [new],
        "NEW-restored": [f"{new}-restored"],
        "NEWS": site.names(new),
        "--topic=TOPICS": [f"--topic={topic}" for topic in site.topics],
        "FILE": [str(site.files / new)],
        "SOURCE": [site.cluster.bootstrap],
        _ON_COPY: [f"--dir={site.files / f'{new}-copy'}"],
        "SCHEMA": [str(schema)],
        "SIZE": [str(site.size)],
        "SIZE+1": [str(site.size + 1)],
    }
    words = [each for word in line.split() for each in lists.get(word, [word])]
    lines = "".join(f"{name}:{json.dumps({'id': 1})}\n" for name in site.names("key"))
    if not line.endswith(_ON_COPY):
        words += ["--dir", str(site.cluster.local.directory)]
    result = CliRunner().invoke(main, words, lines, catch_exceptions=False)
    return result.exit_code, f"{line}: {result.output[-2000:]}"


def command(line, *, before=(), after=(), exit_codes=(0,)):
    """`before` and `after` have command lines, or async functions of the site, an `Admin` and the new name."""

    def entry(site, counted):
        new = site.new_name()

        def run_uncounted(step):
            if isinstance(step, tuple):
                for each in step:
                    run_uncounted(each)
            elif isinstance(step, str):
                code, output = _run(site, step, new)
                assert code == 0, output
            else:
                site.prepare(lambda site, admin: step(site, admin, new))

        with running_copy(site.files / f"{new}-copy") if line.endswith(_ON_COPY) else nullcontext():
            run_uncounted(before)
            with counted:
                code, output = _run(site, line, new)
            assert code in exit_codes, output
            run_uncounted(after)

    return line, entry


async def _new_topics(site, admin, new):
    await sites.create_topics(
        admin, [NewTopic(name=name, partitions=1, replication_factor=1) for name in site.names(new)]
    )


_NEW_TOPIC, _DELETE_TOPIC = "topic create NEW -p SIZE -r 1", "topic delete NEW --yes"
_NEW_ACLS = "acl add --allow-principal NEW --operation read --topic=TOPICS"
_REMOVE_ACLS = "acl remove --allow-principal NEW --operation read --topic=TOPICS --force"
_QUEUE_WITH_DEAD_LETTERS = (
    "group seek NEW --share --to beginning -t wide",
    "group config NEW --set errors.deadletterqueue.topic.name=dlq.queue",
)
#: The replay creates its ledger.
_TWO_REPLICAS = (
    "replay t-000 --to scratch --send",
    *(f"topic alter {topic} --replicas 2 --yes" for topic in ("_schemas", "_blumfeld_replays")),
)
_RESTORE = "restore FILE --dir=COPY"
_NEW_SUBJECT = "schema register NEW SCHEMA"

ENTRIES = dict(
    [
        command("produce scratch -k :"),
        command("produce scratch -k : --transactional-id NEW"),
        command("consume wide --from beginning -e"),
        command("consume TOPICS --from beginning -e --json"),
        command("consume wide --tail 1 -e"),
        command("consume wide --from 1h --until end --count-by id"),
        command("consume wide --latest"),
        command("consume wide --from beginning --count SIZE"),
        command("consume wide --group NEW -e -X auto.offset.reset=earliest", after="group delete NEW"),
        command("consume TOPICS --group NEW -e -X auto.offset.reset=earliest", after="group delete NEW"),
        command("consume wide --share NEW --count SIZE", before="group seek NEW --share --to beginning -t wide"),
        command("replay wide"),
        command("replay wide --to NEW --send", before=_NEW_TOPIC, after=_DELETE_TOPIC),
        command("cat -L"),
        command("cat -P -t scratch -K :"),
        command("cat -C -t wide -o beginning -e"),
        command(_NEW_TOPIC, after=_DELETE_TOPIC),
        command("topic list"),
        command("topic describe wide"),
        command("topic describe wide --format json"),
        command("topic describe TOPICS"),
        command("topic describe --format kafka"),
        command("topic alter scratch --set retention.ms=30d --yes"),
        command("topic add-partitions NEW -p SIZE+1", before=_NEW_TOPIC, after=_DELETE_TOPIC),
        command("topic delete NEWS --yes", before=_new_topics),
        command("topic clear scratch"),
        command("topic clear TOPICS", after=lambda site, *_: write_records(site)),
        command("topic compact table"),
        command("topic delete-records scratch --before end"),
        command("topic give-up wide --dry-run"),
        command("topic reassign NEW --to 1", before=_NEW_TOPIC, after=_DELETE_TOPIC),
        command("topic elect wide"),
        command("group list"),
        command("group describe all queue"),
        command("group describe GROUPS"),
        command("group lag all"),
        command("group lag GROUPS"),
        command("group seek all --to beginning"),
        command("group seek queue --share --to beginning -t wide"),
        command("group config queue"),
        command("group delete NEWS", before=lambda site, admin, new: create_groups(site, admin, site.names(new))),
        command("group wait all --consumed", before="group seek all --to end"),
        command("group evict all"),
        command("transaction list"),
        command("transaction describe IDS"),
        command("transaction abort IDS"),
        command("transaction hanging"),
        command("schema list"),
        command("schema show s-000"),
        command(_NEW_SUBJECT),
        command("schema check s-000 SCHEMA"),
        command("schema diff s-000 1 1"),
        command("schema level s-000"),
        command("schema delete NEW --yes", before=_NEW_SUBJECT),
        command("watch --once"),
        command("explain"),
        command("explain wide"),
        command("explain group all"),
        command("doctor", exit_codes=(0, 1)),
        command("export FILE"),
        command("apply FILE --check", before="export FILE"),
        command("cluster status"),
        command("cluster balance --dry-run"),
        command("cluster drain 3 --dry-run", before=_TWO_REPLICAS),
        command("cluster config"),
        command("quorum status"),
        command("feature list"),
        command("user create NEW --password secret"),
        command("user list"),
        command("user delete NEWS", before=lambda site, admin, new: create_users(admin, site.names(new))),
        command(_NEW_ACLS, after=_REMOVE_ACLS),
        command(_REMOVE_ACLS, before=_NEW_ACLS),
        command("acl list"),
        command("acl check reader --operation read --topic=TOPICS"),
        command("acl denials"),
        command("quota set producer_byte_rate=1000000 --user NEW"),
        command("quota list"),
        command("backup FILE"),
        command(_RESTORE, before="backup FILE"),
        command("cluster reset --keep-topics --yes --dir=COPY", before=("backup FILE", _RESTORE)),
        command("mirror --from SOURCE --switch --dir=COPY"),
        command("salvage list"),
        command(
            "salvage undo NEW",
            before=(_NEW_TOPIC, "produce NEW -k :", _DELETE_TOPIC),
            after="topic delete NEW-restored --yes",
        ),
        command("group redrive NEW --dry-run", before=_QUEUE_WITH_DEAD_LETTERS),
    ]
)

#: The commands without an entry, by the reason.
LEFT_OUT = {
    "it starts, stops or reads the processes of a local cluster": (
        *("demo", "up", "down", "logs", "run", "serve", "chaos"),
        *(f"node {each}" for each in ("add", "remove", "kill", "stop", "pause", "resume", "cut", "rejoin", "start")),
    ),
    "it runs until it is stopped, or for a given time": ("console", "registry", "rest-proxy", "verify"),
    "it asks no broker": (
        *("completion", "config check", "config keys", "store"),
        *(f"fault {each}" for each in ("add", "wait", "list", "clear")),
        *(f"salvage {each}" for each in ("show", "metadata", "aside", "read")),
    ),
    "it sends one request about one node or feature": ("quorum add", "quorum remove", "feature update"),
    "it needs a lost or stopped broker": (
        *(f"cluster {each}" for each in ("remove", "give-up", "give-up-history", "unregister")),
        "salvage records",
    ),
}
