"""PostgreSQL's address and user come from PGHOST, PGUSER and so on, and Blumfeld's from the KAFKA_ variables."""

import os
import secrets
from datetime import timedelta

INSTALLED_APPS = ["shop"]
ROOT_URLCONF = "shop.views"
MIDDLEWARE = ["shop.tracing.middleware"]
ALLOWED_HOSTS = ["127.0.0.1", "localhost"]
# The shop signs nothing.
SECRET_KEY = secrets.token_urlsafe()
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ.get("PGDATABASE", "shop")}}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"stderr": {"class": "logging.StreamHandler"}},
    "root": {"handlers": ["stderr"]},
}

# Without a mail server, the mailer prints the e-mails.
EMAIL_HOST, EMAIL_TIMEOUT = os.environ.get("EMAIL_HOST", ""), 10
EMAIL_BACKEND = f"django.core.mail.backends.{'smtp' if EMAIL_HOST else 'console'}.EmailBackend"
REVIEW_DELAY = timedelta(seconds=int(os.environ.get("REVIEW_DELAY_S", 86400)))
