"""Python, Go and Node.js programs exchange Avro, Protobuf and JSON Schema records while a node is killed.

Each program reads one job per line of JSON, and prints a line for each:

    {topic, format, schema, descriptor, value}    registers the schema, writes the value, and prints []
    {topic, format, schema, descriptor, count}    reads that many records, and prints their values

`descriptor` is the Protobuf schema in the form in which generated code has it.
"""

import base64
import json
import os
import select
import subprocess
import sys
from contextlib import ExitStack, contextmanager

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto

from blumfeld.sync import Admin
from tests.e2e.harness import running_cluster
from tests.interop.jvm import TOOLS
from tests.interop.programs import HERE, PROGRAM_TIMEOUT_S, missing_folder, missing_program
from tests.interop.runs import need

pytestmark = pytest.mark.release


FORMATS = ("AVRO", "PROTOBUF", "JSON")
MODULES = TOOLS / "js" / "node_modules"
PROGRAMS = {
    "python": (sys.executable, "-P", HERE / "python_schemas.py"),
    "go": (TOOLS / "go" / "franzschemas",),
    "node": ("node", HERE / "js" / "schemas.js"),
}


def job(format, names):
    """Return the part of a job that describes an order with these text fields."""
    file = FileDescriptorProto(name="order.proto", package="shop", syntax="proto3")
    order = file.message_type.add(name="Order")
    for number, name in enumerate(names, start=1):
        order.field.add(name=name, json_name=name, number=number, type="TYPE_STRING", label="LABEL_OPTIONAL")
    proto_fields = " ".join(f"string {field.name} = {field.number};" for field in order.field)
    avro_fields = [{"name": name, "type": "string", "default": ""} for name in names]
    properties = {name: {"type": "string"} for name in names}
    schemas = {
        "AVRO": json.dumps({"type": "record", "name": "Order", "fields": avro_fields}),
        "PROTOBUF": f'syntax = "proto3"; package shop; message Order {{ {proto_fields} }}',
        "JSON": json.dumps(
            {"title": "Order", "type": "object", "properties": properties, "additionalProperties": False}
        ),
    }
    descriptor = base64.b64encode(file.SerializeToString()).decode()
    return {"topic": format.lower(), "format": format, "schema": schemas[format], "descriptor": descriptor}


@contextmanager
def running(*command):
    variables = os.environ | {"NODE_PATH": str(MODULES)}
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=variables) as process:
        try:
            yield process
        finally:
            process.kill()


def run(programs, job_of):
    """Give each program its job at the same time, and return the results by name."""
    for name, process in programs.items():
        print(json.dumps(job_of(name)), file=process.stdin, flush=True)
    results = {}
    for name, process in programs.items():
        assert select.select([process.stdout], [], [], PROGRAM_TIMEOUT_S)[0], f"{name} does not finish {job_of(name)}"
        line = process.stdout.readline()
        assert line, f"{name} failed in {job_of(name)}"
        results[name] = json.loads(line)
    return results


def test_each_program_reads_what_all_wrote_before_and_after_the_leader_of_the_schemas_was_killed(tmp_path):
    need(missing_folder(PROGRAMS["go"][0]) or missing_program("node") or missing_folder(MODULES / "@confluentinc"))
    with ExitStack() as stack:
        settings = {"min.insync.replicas": "2", "group.initial.rebalance.delay.ms": "0"}
        cluster = stack.enter_context(running_cluster(tmp_path, settings=settings))
        for format in FORMATS:
            cluster.create_topic(format.lower())
        # Each node is needed to create the topic of the groups' offsets.
        with Admin(bootstrap_servers=cluster.bootstrap) as admin:
            admin.list_group_offsets("any")
        addresses = (cluster.bootstrap, cluster.local.schema_registry_url)
        programs = {name: stack.enter_context(running(*command, *addresses)) for name, command in PROGRAMS.items()}

        def write(**fields):
            for format in FORMATS:
                described = job(format, ["writer", *fields])
                run(programs, lambda name, described=described: described | {"value": {"writer": name, **fields}})

        write()
        cluster.kill(cluster.leader("_schemas"))
        write(city="München")
        for format in FORMATS:
            described = job(format, ["writer", "city"]) | {"count": 2 * len(PROGRAMS)}
            for reader, values in run(programs, lambda _, described=described: described).items():
                found = sorted((value["writer"], value.get("city", "")) for value in values)
                assert found == [(name, city) for name in sorted(PROGRAMS) for city in ("", "München")], reader
