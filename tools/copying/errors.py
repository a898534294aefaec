"""The errors of a copy that cannot be made."""


class BackupError(Exception):
    """A backup, a restore or another copy is refused or has failed. The message gives the cause and a fix."""


class NoBackupApis(BackupError):
    """A broker lacks Blumfeld's APIs for backups."""
