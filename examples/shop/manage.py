"""Django's commands: `runserver` for the web service, and `worker` for the other processes."""

import os

from django.core.management import execute_from_command_line
from shop import tracing

if __name__ == "__main__":
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")
    tracing.configure()
    execute_from_command_line()
