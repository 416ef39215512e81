"""pretix with two tickets, of which the second is sold out. Our hook reports each saved or rejected order to the bank."""

import json.decoder
import os
from contextlib import suppress
from urllib.error import HTTPError
from urllib.request import urlopen

import django
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.core.servers.basehttp import ThreadedWSGIServer, WSGIRequestHandler
from django.core.wsgi import get_wsgi_application
from django.utils.module_loading import import_string
from django.utils.timezone import now
from django_scopes import scopes_disabled


def report_order(view, request, *arguments, **names):
    """Runs after pretix has ended its transaction, and while it still has the request's key locked."""
    response = dispatch(view, request, *arguments, **names)
    card = {201: "good", 400: "declined"}.get(response.status_code)
    if card and view.action == "create" and not view.request.data.get("simulate"):
        with suppress(HTTPError):
            urlopen(os.environ["BANK_URL"] + card).close()
    return response


@scopes_disabled()
def populate():
    organizer = apps.get_model("pretixbase.Organizer").objects.create(name="Acme", slug="acme")
    event = organizer.events.create(name="Fair", slug="fair", date_from=now(), plugins="pretix.plugins.manualpayment")
    for size in 1000, 0:
        event.quotas.create(name="Seats", size=size).items.add(event.items.create(name="Ticket", default_price=12))
    team = organizer.teams.create(name="Backend", all_events=True, all_event_permissions=True)
    team.tokens.create(name="Backend", token="backend")


# The variables PGHOST, PGPORT and PGUSER have the rest of the database's address.
os.environ.update(
    DJANGO_SETTINGS_MODULE="pretix.settings",
    DATA_DIR=os.path.abspath("pretix-data"),
    PRETIX_CONFIG_FILE=os.devnull,
    PRETIX_PRETIX_URL="http://127.0.0.1",
    PRETIX_DATABASE_BACKEND="postgresql",
    PRETIX_DATABASE_NAME="postgres",
)
settings.EMAIL_BACKEND = "django.core.mail.backends.dummy.EmailBackend"
# pretix removes NaN and Infinity from this table, which is read-only in Python 3.15.
json.decoder._CONSTANTS = dict(json.decoder._CONSTANTS)
django.setup()
orders = import_string("pretix.api.views.order.EventOrderViewSet")
dispatch, orders.dispatch = orders.dispatch, report_order

if "RESTARTED" not in os.environ:
    # Making the tables from the models is much faster than the migrations.
    settings.MIGRATION_MODULES = dict.fromkeys(apps.app_configs)
    call_command("migrate", run_syncdb=True, verbosity=0)
    populate()

server = ThreadedWSGIServer(("127.0.0.1", int(os.environ["PORT"])), WSGIRequestHandler)
server.set_app(get_wsgi_application())
print(f"Listening on {server.server_port}.", flush=True)
server.serve_forever()
