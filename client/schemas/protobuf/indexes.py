"""Message indexes, by which a record names its type.

protoc turns a map into a nested entry message at the place of the map field. Some serializers count these entries, and
others skip them. So a file that declares a map before a nested message has two numberings. The body of a proto2
group is a nested message too, which protoc counts at its place, and a printed text after the declared messages.
"""

from collections.abc import Iterable, Iterator

from google.protobuf.descriptor_pb2 import DescriptorProto

from client.schemas.protobuf.elements import File, Message, declared_fields, entry_name, nested_messages

#: The full name of each message that is no map entry, with its index in its parent.
Indexes = frozenset[tuple[str, int]]


def indexes_of(messages: Iterable[DescriptorProto], scope: str = "") -> Iterator[tuple[str, int]]:
    for index, message in enumerate(messages):
        if not message.options.map_entry:
            yield f"{scope}.{message.name}", index
            yield from indexes_of(message.nested_type, f"{scope}.{message.name}")


def counts_entries(messages: Iterable[DescriptorProto]) -> bool:
    """Return whether a map entry precedes another nested message, at any depth."""
    for message in messages:
        are_entries = [each.options.map_entry for each in message.nested_type]
        if are_entries != sorted(are_entries) or counts_entries(message.nested_type):
            return True
    return False


def move_entries_last(messages: Iterable[DescriptorProto]) -> None:
    """Put the map entries after the other nested messages, at any depth, so that no index counts an entry."""
    for message in messages:
        message.nested_type.sort(key=lambda each: each.options.map_entry)
        move_entries_last(message.nested_type)


def set_source_order(parent: File | Message, protos: Iterable[DescriptorProto]) -> None:
    """Give the messages in `parent`, at any depth, the order that their nested messages have in `protos`."""
    by_name = {each.name: each.nested_type for each in protos}
    for message in nested_messages(parent):
        message.source_order = [each.name for each in by_name[message.name]]
        set_source_order(message, by_name[message.name])


def has_groups(parent: File | Message) -> bool:
    return any(each.group for each in declared_fields(parent)) or any(map(has_groups, parent.messages))


def place_entries(file: File) -> bool:
    """Give the maps and groups of a parsed text the indexes that protoc gives them. Return whether one has moved.

    A text that spells out entry messages was printed from a descriptor, and has its indexes already.
    """
    messages = nested_messages(file)
    for message in messages:
        messages += nested_messages(message)
    if any(option.name == ("map_entry",) for message in messages for option in message.options):
        return False
    have_groups_moved = place_groups(file)
    return sum(map(_place_entries, messages)) > 0 or have_groups_moved


def place_groups(parent: File | Message) -> bool:
    """Give groups their indexes, at any depth, where a text would number them in another order than the source.

    Return whether one has moved.
    """
    indexes = {name: index for index, name in enumerate(parent.source_order)}
    groups = {each.group.name: each for each in declared_fields(parent) if each.group and each.entry_index is None}
    counted = [indexes[name] for name in (*(each.name for each in parent.messages), *groups) if name in indexes]
    has_moved = counted != sorted(counted)
    for name, field in groups.items() if has_moved else ():
        field.entry_index = indexes.get(name)
    return sum(map(place_groups, nested_messages(parent))) > 0 or has_moved


def _place_entries(message: Message) -> bool:
    indexes = {name: index for index, name in enumerate(message.source_order)}
    last_other = max((indexes[each.name] for each in nested_messages(message)), default=-1)
    has_moved = False
    for field in declared_fields(message):
        if (field.key_type or field.group) and field.entry_index is None:
            field.entry_index = indexes[field.type if field.group else entry_name(field.name)]
            has_moved |= not field.group and field.entry_index < last_other
    return has_moved
