"""Django insists on HTTPS, and knows only from Envoy's headers that its client has used TLS."""

import sys
import uuid

from rig.case import Case, fields
from rig.client import tls_context
from rig.envoy import API, API_KEYS
from rig.programs import Programs
from snippets import guide_rule, snippet

SITE = """
import itertools, sys
from django.conf import settings
from django.core.management import execute_from_command_line
from django.http import JsonResponse
from django.urls import path

settings.configure(
    ROOT_URLCONF=__name__, ALLOWED_HOSTS=["localhost"], MIDDLEWARE=["django.middleware.security.SecurityMiddleware"],
    SECURE_SSL_REDIRECT=True, SECURE_PROXY_SSL_HEADER=("HTTP_X_FORWARDED_PROTO", "https"), SECRET_KEY="test",
)
numbers = itertools.count(1)
urlpatterns = [
    path("me", lambda request: JsonResponse({"id": request.headers["authorization"].split("-")[0]})),
    path("payouts", lambda request: JsonResponse({"payout": next(numbers)}, status=201)),
]
execute_from_command_line(sys.argv)
"""

TLS = """\
    - transport_socket:
        name: tls
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
          common_tls_context:
            tls_certificates:
            - {{ certificate_chain: {{ filename: {0}/api.crt }}, private_key: {{ filename: {0}/api.key }} }}
      filters:
"""


class DjangoBehindTls(Case):
    def test_a_renewed_token_gets_the_replay(self):
        site = self.enterContext(Programs())
        port = site.reserve_port()
        command = [sys.executable, site.write("shop.py", SITE), "runserver", "--noreload", f"127.0.0.1:{port}"]
        site.start("django", command, port, PYTHONPATH=":".join(sys.path))
        site.certificate("api", "IP:127.0.0.1")

        file = API_KEYS.sub("", API).replace("    - filters:\n", TLS.format(site.folder)).replace("8080", str(port))
        self.add_filter_to(file, guide_rule(**fields(snippet("docs/filter.md", "client.path", "json"))))

        key, tls = str(uuid.uuid4()), tls_context(site.folder)
        paid = [
            self.send(key, path="/v1/payouts", headers={"authorization": token}, tls=tls).json()
            for token in ("alice-1", "alice-2", "bob-1")
        ]
        self.assertEqual(paid, [{"payout": 1}, {"payout": 1}, {"payout": 2}])
