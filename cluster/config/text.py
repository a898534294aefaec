"""Decodes the text of a configuration file. No I/O."""

from cluster.config.values import ConfigError


def decode_text(data: bytes, source: str) -> str:
    """Decode UTF-8, with or without a byte-order mark. Raises ConfigError that names `source` for anything else."""
    # Differs from Kafka, which reads ISO-8859-1 and so changes the other characters of a UTF-8 or Windows-1252 file.
    try:
        text = data.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise ConfigError(f"{source} is not UTF-8 in line {line} -> save the file as UTF-8") from None
    if "\0" in text:
        raise ConfigError(f"{source} has NUL bytes, as UTF-16 and binary files do -> save the file as UTF-8")
    return text
