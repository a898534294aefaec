"""The error of a change whose preview is out of date."""


class PreviewOutdated(Exception):
    """Nothing was changed, because the subject is no longer what the user has seen."""
