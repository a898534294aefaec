"""Schemas of the three formats with values, made from a seed and without the codecs.

Names and values come from small sets, so that branches and messages often look alike. With `odd`, some values are
valid in the encoding but have no usual form, such as a time before the year 1.
"""

import json
import struct
from decimal import Decimal
from itertools import count
from random import Random

from google.protobuf import any_pb2, duration_pb2, field_mask_pb2, struct_pb2, timestamp_pb2, wrappers_pb2
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

TEXTS = ["", "A", "B", "hello", "NaN", "7", "1.50", "1970-01-02", "long", "Zoë\n😀"]
INTS = [0, 1, 7, -1, 2**24 + 1, 2**31 - 1, -(2**31)]
LONGS = [*INTS, 2**53 + 1, 2**63 - 1, -(2**63)]
FLOATS = [0.0, -0.0, 7.0, 0.5, 0.1, 3.4028234663852886e38, 1e-45, float("inf")]
UUID = "123e4567-e89b-12d3-a456-426614174000"
#: A logical type -> its type, and its usual values.
TIMES = {
    "date": ("int", [0, 1, -719162, 2932896]),
    "time-millis": ("int", [0, 1, 86_399_999]),
    "time-micros": ("long", [0, 1000, 86_399_999_999]),
    **{
        f"{local}timestamp-{unit}": ("long", [0, -1, 1_772_323_200_123, 253_402_300_799_999])
        for local in ("", "local-")
        for unit in ("millis", "micros", "nanos")
    },
}


def varint(number):
    number, out = (number << 1) ^ (number >> 63), b""
    while number > 127:
        number, out = number >> 7, out + bytes([number & 127 | 128])
    return out + bytes([number])


def sized(data):
    return varint(len(data)) + data


def avro_case(seed, *, odd):
    """Return a schema's text, and some of its values in the binary encoding."""
    rng, names = Random(seed), (f"shop.T{number}" for number in count())
    pick = rng.choice

    def scalar():
        logical = pick(list(TIMES))
        kind, usual = TIMES[logical]
        times = usual + odd * (INTS if kind == "int" else LONGS)
        decimal = {"logicalType": "decimal", "precision": 38, "scale": pick([0, 2, 18])}
        invalid = pick([{"logicalType": "decimal"}, decimal | {"precision": 1, "scale": 2}]) if odd else {}
        fixed = {"type": "fixed", "name": next(names)}

        def unscaled(size=None):
            number = pick([0, 150, -129, 10**10, 1123456789012345678, 10**38 - 1])
            return number.to_bytes(size or number.bit_length() // 8 + 1, signed=True)

        return pick(
            [
                ("boolean", lambda: pick([b"\0", b"\1"])),
                ("int", lambda: varint(pick(INTS))),
                ("long", lambda: varint(pick(LONGS))),
                ("float", lambda: struct.pack("<f", pick(FLOATS))),
                ("double", lambda: struct.pack("<d", pick([*FLOATS, 1e300] + odd * [float("nan")]))),
                ("string", lambda: sized(pick(TEXTS).encode())),
                ({"type": "bytes"} | invalid, lambda: sized(pick(TEXTS).encode())),
                ({"type": "enum", "name": next(names), "symbols": ["A", "B"]}, lambda: varint(pick([0, 1]))),
                (fixed | {"size": 1}, lambda: pick([b"A", b"\xff"])),
                (fixed | {"size": 16} | decimal, lambda: unscaled(16)),
                ({"type": "bytes"} | decimal, lambda: sized(unscaled())),
                ({"type": "string", "logicalType": "uuid"}, lambda: sized(pick([UUID] + odd * [""]).encode())),
                *3 * [({"type": kind, "logicalType": logical}, lambda: varint(pick(times)))],
                *odd * [(fixed | {"size": 12, "logicalType": "duration"}, lambda: struct.pack("<3I", 1, 45, 7))],
            ]
        )

    def record(members):
        fields = [{"name": name, "type": schema} for name, (schema, _) in members.items()]
        schema = {"type": "record", "name": next(names), "fields": fields}
        return schema, lambda: b"".join(make() for _, make in members.values())

    def union(depth):
        branches = {}
        for _ in range(rng.randint(1, 6)):
            schema, make = ("null", bytes) if rng.random() < 0.2 else single(depth)
            branches[schema if isinstance(schema, str) else schema.get("name", schema["type"])] = schema, make
        schemas, makers = zip(*branches.values(), strict=True)
        return schemas, lambda: varint(index := rng.randrange(len(makers))) + makers[index]()

    def single(depth):
        kind = pick(["scalar"] * 4 + ["event", "record", "array", "map"]) if depth else "scalar"
        if kind == "scalar":
            return scalar()
        if kind == "event":
            return record({"id": ("long", lambda: varint(7))})
        if kind == "record":
            return record({pick(["id", "long"]): pick([single, union])(depth - 1) for _ in range(2)})
        schema, make = pick([single, union])(depth - 1)

        def block():
            keys = rng.sample([b"id", b"long", b"map", b"string"], rng.randint(0, 2))
            items = b"".join((kind == "map") * sized(key) + make() for key in keys)
            return bool(keys) * varint(len(keys)) + items + b"\0"

        return {"type": kind, "values" if kind == "map" else "items": schema}, block

    schema, make = record({"a": union(2), "b": single(2)})
    return json.dumps(schema), [make() for _ in range(5)]


def avro_case_of_maps(seed):
    """Like `avro_case`, for nullable maps and records whose keys are the names of branches, and that have defaults."""
    rng, names = Random(seed), (f"T{number}" for number in count())

    def nested(depth):
        if not depth:
            return ["null", "long"], lambda: rng.choice([varint(0), varint(1) + varint(7)])
        inner, make_inner = nested(depth - 1)
        if rng.random() < 0.4:
            name = next(names)
            default = {"default": None} if isinstance(inner, list) else {}
            schema = {"type": "record", "name": name, "fields": [{"name": name, "type": inner, **default}]}
            make = make_inner
        else:
            schema = {"type": "map", "values": inner}

            def make():
                key = rng.choice([None, b"map", b"map", b"long", b"T0"])
                return (b"" if key is None else varint(1) + sized(key) + make_inner()) + b"\0"

        if rng.random() < 0.3:
            return schema, make
        return ["null", schema], lambda: varint(0) if rng.random() < 0.2 else varint(1) + make()

    schema, make = nested(rng.randint(1, 4))
    return json.dumps(schema), [make() for _ in range(10)]


SCALARS = {
    **dict.fromkeys((Field.TYPE_INT32, Field.TYPE_SINT32), INTS),
    **dict.fromkeys((Field.TYPE_INT64, Field.TYPE_SFIXED64), LONGS),
    **dict.fromkeys((Field.TYPE_FLOAT, Field.TYPE_DOUBLE), FLOATS),
    Field.TYPE_UINT64: [0, 2**64 - 1],
    Field.TYPE_BOOL: [False, True],
    Field.TYPE_STRING: TEXTS,
    Field.TYPE_BYTES: [b"", b"\xfb\xff"],
}
#: A well-known message -> the fields of its usual values, and of its odd ones.
WELL_KNOWN = {
    "Timestamp": ([{}, {"seconds": 60, "nanos": 1}], [{"seconds": 2**50}, {"nanos": -1}]),
    "Duration": ([{"seconds": -1, "nanos": -5}], [{"seconds": 1, "nanos": -5}]),
    "FieldMask": ([{"paths": ["a_b", "c"]}], [{"paths": ["aB"]}, {"paths": ["a,b"]}]),
    "Int64Value": ([{}, {"value": 2**53 + 1}], []),
    "Value": ([{"null_value": 0}, {"number_value": 0.1}], [{}, {"number_value": float("inf")}]),
    "Any": (
        [{}, {"type_url": "x/shop.M0"}, {"type_url": "x/google.protobuf.Duration", "value": b"\x08\1"}],
        [{"type_url": "x/other.Event", "value": b"\x08\1"}, {"type_url": "x/shop.M0", "value": b"\xff"}],
    ),
}


def protobuf_case(seed, *, odd):
    """Return a file's descriptor as protoc makes it, and a message of each of its types with the type's indexes."""
    rng, pool, paths = Random(seed), DescriptorPool(), {}
    file = FileDescriptorProto(name=f"case{seed}.proto", package="shop", syntax="proto3")
    file.enum_type.add(name="Color", value=[{"name": "RED", "number": 0}, {"name": "BLUE", "number": 1}])
    for module in (any_pb2, duration_pb2, field_mask_pb2, struct_pb2, timestamp_pb2, wrappers_pb2):
        file.dependency.append(pool.AddSerializedFile(module.DESCRIPTOR.serialized_pb).name)

    def any_type():
        message = {"type": Field.TYPE_MESSAGE, "type_name": f".google.protobuf.{rng.choice(list(WELL_KNOWN))}"}
        others = [message | {"type_name": ".shop.M0"}, {"type": Field.TYPE_ENUM, "type_name": ".shop.Color"}]
        return rng.choice(3 * [{"type": rng.choice(list(SCALARS))}, message] + others)

    def declare(siblings, scope, path):
        path, message = (*path, len(siblings)), siblings.add(name=f"M{len(siblings)}")
        paths[name := f"{scope}.{message.name}"] = path
        for number in range(1, rng.randint(1, 6)):
            kind, field = rng.choice(["one", "one", "many", "map", "nested"]), {"name": f"f_{number}", "number": number}
            if kind == "nested" and len(path) < 3:
                declare(message.nested_type, name, path)
            elif kind == "map":
                entry = message.nested_type.add(name=f"F{number}Entry", options={"map_entry": True})
                key = rng.choice([Field.TYPE_STRING, Field.TYPE_BOOL, Field.TYPE_INT64])
                entry.field.add(name="key", number=1, label="LABEL_OPTIONAL", type=key)
                entry.field.add(name="value", number=2, label="LABEL_OPTIONAL", **any_type())
                field |= {"type": Field.TYPE_MESSAGE, "type_name": f".{name}.{entry.name}"}
                message.field.add(**field, label="LABEL_REPEATED")
            else:
                message.field.add(**field, label="LABEL_REPEATED" if kind == "many" else "LABEL_OPTIONAL", **any_type())

    def value_of(field, depth):
        return (
            instance(field.message_type, depth - 1) if field.message_type else rng.choice(SCALARS.get(field.type, INTS))
        )

    def instance(descriptor, depth):
        kind, fields = GetMessageClass(descriptor), {}
        if descriptor.name in WELL_KNOWN:
            usual, unusual = WELL_KNOWN[descriptor.name]
            return kind(**rng.choice(usual + odd * unusual))
        for field in descriptor.fields if depth else ():
            if field.message_type and field.message_type.GetOptions().map_entry:
                key, value = (value_of(each, depth) for each in field.message_type.fields)
                fields[field.name] = {key: value}
            elif rng.random() < 0.8:
                fields[field.name] = [value_of(field, depth)] * 2 if field.is_repeated else value_of(field, depth)
        unknown_field = b"\x78\1" * (odd and rng.random() < 0.1)
        return kind.FromString(kind(**fields).SerializeToString() + unknown_field)

    for _ in range(2):
        declare(file.message_type, "shop", ())
    pool.Add(file)
    return file, [(path, instance(pool.FindMessageTypeByName(name), 2)) for name, path in paths.items()]


#: A pattern, a text that matches by ECMA 262, and one that does not. Python's `re` agrees only on the first.
PATTERNS = [("^a+$", "aa", "b"), (r"^\p{L}+$", "Zoë", "Z1"), (r"^(?<y>\d+)$", "12", "١٢"), ("^a$", "a", "a\n")]


def json_case(seed, *, odd):
    """Return the texts of a JSON Schema, of a valid value, and of a value that is invalid below the property `a`."""
    rng = Random(seed)

    def make(depth):
        kind = rng.choice(["multiple", "bound", "integer", "pattern"] + depth * ["array", "names"])
        pattern, good, bad = (json.dumps(each, ensure_ascii=False) for each in rng.choice(PATTERNS[: 4 if odd else 1]))
        if kind == "multiple":
            step = Decimal(rng.choice(["0.01", "0.1", "0.000000000000000001"]) if odd else "0.5")
            number = step * rng.randrange(10 ** rng.choice([4, 20] if odd else [4]))
            return f'{{"multipleOf":{step}}}', str(number), str(number + step / 2)
        if kind == "bound":
            return '{"maximum":0.1}', "0.1", "0.10000000000000000001"
        if kind == "integer":
            return '{"type":"integer"}', rng.choice(["1.0", str(2**53 + 1)]), "1.00000000000000000001"
        if kind == "pattern":
            return f'{{"pattern":{pattern}}}', good, bad
        schema, valid, invalid = make(depth - 1)
        if kind == "array":
            return f'{{"items":{schema}}}', f"[{valid}]", f"[{valid},{invalid}]"
        closed = f'{{"patternProperties":{{{pattern}:{schema}}},"additionalProperties":false}}'
        return closed, f"{{{good}:{valid}}}", rng.choice([f"{{{good}:{invalid}}}", f"{{{bad}:{valid}}}"])

    schema, valid, invalid = make(2)
    draft = rng.choice(["http://json-schema.org/draft-07/schema#", "https://json-schema.org/draft/2020-12/schema"])
    root = f'{{"$schema":"{draft}","title":"T","properties":{{"a":{schema},"again":{{"$ref":"#"}}}}}}'
    return root, f'{{"a":{valid},"again":{{"a":{valid}}}}}', f'{{"a":{invalid}}}'
