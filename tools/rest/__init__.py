"""The REST proxy: produces and consumes records over HTTP, with the API of Confluent's proxy.

`routes.py` lists the API, and `app.py` has what every request passes.

A record counts as read once the caller's machine has acknowledged its whole response, which only Linux reports
(`tools/http/send_queue.py`). Elsewhere the response only has to leave the process. If the connection breaks earlier,
the next read returns the record again. A read waits up to a second for its automatic commit, and the next read retries
a failed commit. An instance or a stream keeps about 1 MiB of decompressed records, but at least one batch.
"""
