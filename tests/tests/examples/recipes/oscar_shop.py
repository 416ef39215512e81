"""django-oscar with one product. Only `handle_payment` is ours."""

import datetime
import os
import sys
from urllib.error import HTTPError
from urllib.request import urlopen

import django
import oscar
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.core.servers.basehttp import ThreadedWSGIServer, WSGIRequestHandler
from django.core.wsgi import get_wsgi_application
from django.urls import include, path
from oscar import defaults
from oscar.apps.payment.exceptions import UnableToTakePayment
from oscar.core.loading import get_class, get_model


def handle_payment(view, *_, **__):
    card = view.request.POST.get("card", "good")
    try:
        urlopen(os.environ["BANK_URL"] + card).close()
    except HTTPError as error:
        raise UnableToTakePayment("Card declined") from error
    if card == "crash":
        raise RuntimeError("the shop fails after the charge")


def without_scripts(respond):
    """Oscar's pages would load jQuery from the internet."""

    def middleware(request):
        response = respond(request)
        response["Content-Security-Policy"] = "script-src 'none'"
        return response

    return middleware


def create(model, **fields):
    return get_model(*model.split(".")).objects.create(**fields)


settings.configure(
    **{name: value for name, value in vars(defaults).items() if name.isupper()} | {"OSCAR_ALLOW_ANON_CHECKOUT": True},
    SECRET_KEY="test",
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    SITE_ID=1,
    STATIC_URL="/static/",
    MEDIA_ROOT=os.getcwd(),
    EMAIL_BACKEND="django.core.mail.backends.dummy.EmailBackend",
    INSTALLED_APPS=[*oscar.INSTALLED_APPS, "sorl.thumbnail"],
    HAYSTACK_CONNECTIONS={"default": {"ENGINE": "haystack.backends.simple_backend.SimpleEngine"}},
    # The variables PGHOST, PGPORT and PGUSER have the rest.
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "ATOMIC_REQUESTS": True}},
    LOGGING={"version": 1, "handlers": {"log": {"class": "logging.StreamHandler"}}, "root": {"handlers": ["log"]}},
    MIDDLEWARE=[
        "__main__.without_scripts",
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
        "django.contrib.messages.middleware.MessageMiddleware",
        "oscar.apps.basket.middleware.BasketMiddleware",
    ],
    TEMPLATES=[{
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "APP_DIRS": True,
        "OPTIONS": {"context_processors": ["django.template.context_processors.request"]},
    }],
)
# The pinned Haystack imports `date` and `datetime` from this module, which Django no longer has.
sys.modules["django.utils.datetime_safe"] = datetime
django.setup()
get_class("checkout.views", "PaymentDetailsView").handle_payment = handle_payment
urlpatterns = [path("i18n/", include("django.conf.urls.i18n")), path("", include(apps.get_app_config("oscar").urls[0]))]

if "STRIPE_URL" in os.environ:
    import oscar_stripe

    oscar_stripe.install(urlpatterns)

if "RESTARTED" not in os.environ:
    # Making the tables from the models is much faster than the migrations.
    settings.MIGRATION_MODULES = dict.fromkeys(apps.app_configs)
    call_command("migrate", run_syncdb=True, verbosity=0)
    create("address.Country", iso_3166_1_a2="GB", is_shipping_country=True)
    books = create("catalogue.ProductClass", name="Books", track_stock=False)
    book = create("catalogue.Product", title="Book", product_class=books)
    create("partner.StockRecord", product=book, partner=create("partner.Partner", name="Depot"), price=12)

server = ThreadedWSGIServer(("127.0.0.1", int(os.environ.get("PORT", "0"))), WSGIRequestHandler)
server.set_app(get_wsgi_application())
print(f"Listening on {server.server_port}.", flush=True)
server.serve_forever()
