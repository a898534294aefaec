from django.core.management.base import BaseCommand
from shop.outbox import relay
from shop.workers import mailer, totals

WORKERS = {"relay": relay, "totals": totals, "mailer": mailer}


class Command(BaseCommand):
    help = "Run one of the shop's workers, until SIGTERM or Ctrl-C."

    def add_arguments(self, parser):
        parser.add_argument("name", choices=WORKERS)

    def handle(self, *args, name, **options):
        WORKERS[name]()
