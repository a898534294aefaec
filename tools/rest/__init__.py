"""The REST proxy: produces and consumes records over HTTP, with the API of Confluent's proxy.

`routes.py` lists the API, and `app.py` has what every request passes.
"""
