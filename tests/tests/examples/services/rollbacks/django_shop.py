"""The shop of run.py, in Django."""

import os
from urllib.parse import urlsplit
from urllib.request import urlopen

import django
import rollbacks
from django.conf import settings
from django.core.exceptions import BadRequest
from django.core.servers.basehttp import run
from django.core.wsgi import get_wsgi_application
from django.db import connections, models, transaction
from django.http import HttpResponse
from django.middleware.csrf import get_token
from django.urls import path
from django.views.decorators.csrf import csrf_protect

URL = urlsplit(os.environ["DATABASE_URL"])
DATABASE = {"ENGINE": "django.db.backends.postgresql", "NAME": URL.path[1:]}
DATABASE |= {"USER": URL.username, "HOST": URL.hostname, "PORT": URL.port}
settings.configure(
    ALLOWED_HOSTS=["*"],
    DATABASES={"default": DATABASE | {"ATOMIC_REQUESTS": True}, "other": DATABASE},
    MIDDLEWARE=["rollbacks.middleware", "__main__.other_middleware"],
    ROOT_URLCONF="__main__",
    SECRET_KEY="test",
)
django.setup()


def execute(sql, values=None, alias="default"):
    with connections[alias].cursor() as cursor:
        cursor.execute(sql, values)


def book(case, amount=1, alias="default"):
    execute("INSERT INTO payments VALUES (%s, %s)", [case, amount], alias)


def other_middleware(get_response):
    def respond(request):
        case = request.path.removeprefix("/pay/")
        execute("SELECT 'the user'")
        if case == "earlier-transaction":
            with transaction.atomic():
                book(case)
        response = get_response(request)
        if case == "write-after-rollback":
            book(case)
        if case == "after-commit":
            int(request.POST["amount"])
        return response

    return respond


def pay(request, case):
    if case == "savepoint":
        with transaction.atomic():
            book(case)
    elif case == "failing-hook":
        transaction.on_commit(lambda: book(case, 40001))
        book(case)
    elif case == "other-connection":
        book(case, alias="other")
    elif case == "provider":
        urlopen(os.environ["PROVIDER_URL"] + case).close()
    elif case == "declared":
        rollbacks.cannot_roll_back()
    else:
        book(case)
    if case == "validated" and not request.POST["amount"].isdigit():
        raise BadRequest
    if case == "sql-commit":
        execute("SELECT 1; COMMIT")
    if case != "after-commit":
        amount = int(request.POST["amount"])
        if amount > 9999:
            book(case, amount)
    return HttpResponse(status=201)


@csrf_protect
def form(request):
    if request.method == "GET":
        return HttpResponse(get_token(request))
    book("form")
    return HttpResponse(status=201)


class Payment(models.Model):
    amount = models.IntegerField()

    class Meta:
        app_label = "shop"
        db_table = "payments"


class Provider:
    def charge(self, payment):
        with open(os.environ["CHARGES"], "a") as charges:
            print(payment.amount, file=charges)
        if payment.amount == 13:
            raise TimeoutError


page = {"__name__": "views", "HttpResponse": HttpResponse, "Payment": Payment, "provider": Provider()}
exec(os.environ["SNIPPET"], page)  # noqa: S102 (the manual's own code)

urlpatterns = [
    path("payments", page["pay"]),
    path("form", form),
    path("pay/unmarked", pay, {"case": "unmarked"}),
    path("pay/<case>", rollbacks.retry_after_rollback(pay)),
]
run("127.0.0.1", int(os.environ["PORT"]), get_wsgi_application(), threading=True)
