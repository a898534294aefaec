"""Damage anywhere in a backup is found before a restore would begin."""

import asyncio
import hashlib
import json
import os
import random
import tracemalloc
from io import BytesIO

import pytest

from tests.unit.tools.backup.rig import Rig, batch_at
from tools.backup.folder import Folder
from tools.backup.manifest import parse_manifest, render_manifest
from tools.backup.survey import survey_backup
from tools.copying.errors import BackupError
from tools.copying.progress import Progress


@pytest.fixture
def path(tmp_path):
    """A backup of two runs."""
    batches = [batch_at(offset, str(offset)) for offset in range(6)]
    source = Rig(tmp_path, *batches[:3])
    source.back_up()
    source.set_log(*batches)
    source.back_up()
    return tmp_path / "backup"


def check(path):
    folder = Folder(path)
    with folder.for_reading() as manifest:
        asyncio.run(survey_backup(folder, manifest, Progress()))


def damaged(data, rng):
    """Yield `data` with a bit flipped in each byte, cut at many lengths, and with ranges zeroed, moved or repeated."""
    for at in range(len(data)):
        yield data[:at] + bytes([data[at] ^ 1 << rng.randrange(8)]) + data[at + 1 :]
    for _ in range(40):
        low, high = sorted(rng.sample(range(len(data)), 2))
        yield data[:low]
        yield data[:low] + bytes(high - low) + data[high:]
        yield data[:low] + data[high:] + data[low:high]
        yield data + data[low:high]


@pytest.mark.long
def test_any_damage_in_any_file_is_refused_with_the_name_of_the_file(path):
    rng = random.Random(1)
    for file in (path / "manifest", *path.glob("batches/*")):
        original = file.read_bytes()
        for data in set(damaged(original, rng)) - {original}:
            file.write_bytes(data)
            with pytest.raises(BackupError, match=file.name):
                check(path)
        file.write_bytes(original)
    check(path)


def test_exchanged_and_missing_files_are_refused(path):
    one, other = path.glob("batches/*")
    contents = one.read_bytes(), other.read_bytes()
    one.write_bytes(contents[1])
    other.write_bytes(contents[0])
    with pytest.raises(BackupError, match="checksum"):
        check(path)
    one.unlink()
    other.unlink()
    with pytest.raises(BackupError, match="missing"):
        check(path)
    (path / "manifest").unlink()
    with pytest.raises(BackupError, match="did not finish"):
        check(path)


def variants(value):
    """Yield copies of a JSON value, each with one part left out or replaced."""
    yield from (None, -1, 2**70, 1.5, "../../manifest", [], {}, [[]], True)
    if isinstance(value, dict):
        for key, item in value.items():
            yield {name: each for name, each in value.items() if name != key}
            yield from ({**value, key: each} for each in variants(item))
    elif isinstance(value, list):
        for at, item in enumerate(value):
            yield from ([*value[:at], each, *value[at + 1 :]] for each in variants(item))


def test_a_malformed_manifest_with_a_right_checksum_causes_nothing_but_a_refusal(path):
    content = json.loads((path / "manifest").read_bytes().partition(b"\n")[2])
    content["groups"] = [{"group_id": "g", "is_share": False, "offsets": [["t", 0, 1, ""]]}]
    refusals = []
    for variant in variants(content):
        body = json.dumps(variant).encode()
        (path / "manifest").write_bytes(b"blumfeld-backup 1 %s\n%s" % (hashlib.sha256(body).hexdigest().encode(), body))
        try:
            check(path)
        except BackupError as error:
            refusals.append(str(error))
    assert any("cannot belong to a backup" in each for each in refusals)


def test_a_manifest_survives_a_round_trip_and_a_later_format_is_named(path):
    data = (path / "manifest").read_bytes()
    assert render_manifest(parse_manifest(BytesIO(data))) == data
    with pytest.raises(ValueError, match="format 3"):
        parse_manifest(BytesIO(data.replace(b"backup 1", b"backup 3")))


def test_a_folder_in_use_or_with_other_files_is_refused(path, tmp_path):
    with Folder(path).for_reading(), pytest.raises(BackupError, match="is using"), Folder(path).for_writing():
        pass
    with pytest.raises(BackupError, match="other files"), Folder(tmp_path).for_writing():
        pass


@pytest.mark.parametrize("name", ["manifest", "manifest.tmp", "batches/notes.log"])
def test_a_folder_with_a_foreign_file_is_refused_whatever_its_name(tmp_path, name):
    file = tmp_path / "backup" / name
    file.parent.mkdir(parents=True)
    file.write_text("somebody's notes")
    with pytest.raises(BackupError):
        Rig(tmp_path).back_up()
    assert file.read_text() == "somebody's notes"


def test_a_manifest_that_has_grown_is_refused_without_being_held_in_memory(path):
    os.truncate(path / "manifest", 32 * 2**20)
    tracemalloc.start()
    try:
        with pytest.raises(BackupError, match="checksum"):
            check(path)
        assert tracemalloc.get_traced_memory()[1] < 8 * 2**20
    finally:
        tracemalloc.stop()
