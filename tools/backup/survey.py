"""Reads a whole backup to verify it, and collects what a restore must know about each log beforehand."""

import asyncio

from cluster.bucket.manifest import UnmarkedTxn
from cluster.ids import TopicIdPartition
from tools.backup.folder import Folder
from tools.backup.manifest import Manifest
from tools.copying.contents import user_partitions
from tools.copying.log_survey import LogSurvey
from tools.copying.progress import Progress


async def survey_backup(folder: Folder, manifest: Manifest, progress: Progress) -> dict[TopicIdPartition, LogSurvey]:
    """Raises BackupError if any file is damaged, and OSError."""
    progress.begin("checking the backup", manifest.size_bytes)
    surveys = {}
    for key, name in user_partitions(manifest.metadata):
        copy = manifest.partitions[key]
        survey = surveys[key] = LogSurvey()
        for chunk in folder.read(copy, name):
            for _, header in chunk.batches:
                if header.next_offset > copy.start_offset:
                    survey.add(header)
            progress.advance(len(chunk.data), len(chunk.data))
            await asyncio.sleep(0)
        committed = sorted(survey.open_transactions.keys() & set(copy.unmarked_commits or ()))
        survey.unmarked = tuple(UnmarkedTxn(it, survey.open_transactions.pop(it), is_aborted=False) for it in committed)
    return surveys
