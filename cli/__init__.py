"""The `blumfeld` command: arguments, output and exit codes.

Each directory is a command or a family of commands, which `main.py` lists. The files beside it are what they share.
"""
