# Envoy with Latchkey in front of a payment service. docs/install.md has the commands to try it.
#
# To guard your own service, adapt the lines marked CHANGE, then run `docker compose up --detach --build`.
# Once clients pay, drain Envoy before each restart. The same page says how.
# It needs Docker Compose 2.23.1 or later, and the program from `cargo xtask dist` next to this file.
services:
  envoy:
    build:
      dockerfile_inline: |
        FROM envoyproxy/envoy:v1.40.0
        COPY --chmod=755 latchkey-0.10.0-linux-* /usr/bin/latchkey
    user: envoy
    entrypoint: [ sh, -c ]
    command: # CHANGE: --upstream is your service.
    - >-
      cd /tmp && printenv RULES > filter.json && latchkey envoy-config --config filter.json --files .
      --listen 0.0.0.0:10000 --upstream payments:8080 --state latchkey:7070 > envoy.yaml
      && exec envoy --config-path envoy.yaml
    environment:
      LATCHKEY_SECRET:
      LATCHKEY_TOKEN:
      LATCHKEY_API_KEYS: ${LATCHKEY_API_KEYS:?is missing. Add LATCHKEY_API_KEYS=CLIENT:KEY to .env, as docs/install.md says}
      # CHANGE: your rules. docs/filter.md explains each field. Write $$ for a $.
      # Keep them in this variable, because Compose does not notice a change in a mounted file or in `configs`.
      RULES: |
        {
          "previous_namespace": "demo",
          "secrets": [ { "id": "1", "env": "LATCHKEY_SECRET" } ],
          "state": { "cluster": "latchkey", "token_env": "LATCHKEY_TOKEN" },
          "rules": [
            {
              "name": "payments",
              "paths": [ "/payments" ],
              "client": { "header": "x-client-id" },
              "execute": { "direct": true }
            }
          ]
        }
    ports: [ "127.0.0.1:10000:10000" ]
    restart: unless-stopped
    depends_on: [ latchkey, payments ]
    healthcheck:
      test: [ CMD, bash, -c, "</dev/tcp/latchkey/7070 && </dev/tcp/localhost/10000" ]
      interval: 1s
      retries: 60

  latchkey: # It starts when a token for its dashboard exists. docs/install.md says how to create one.
    # `docker load` gives the packed image this name.
    image: registry.invalid/latchkey:0.10.0
    pull_policy: never
    environment:
      LATCHKEY_LISTEN: 0.0.0.0:7070
      LATCHKEY_ADMIN_LISTEN: 0.0.0.0:7072
      LATCHKEY_STORE: redis://redis:6379
      # After the first start, so that a lost store is not replaced by an empty one:
      # LATCHKEY_STORE_MUST_EXIST: "true"
      LATCHKEY_SECRET: ${LATCHKEY_SECRET:?is missing. Create it as docs/install.md says}
      LATCHKEY_TOKEN: ${LATCHKEY_TOKEN:?is missing. Create it as docs/install.md says}
    ports: [ "127.0.0.1:7072:7072" ]
    read_only: true
    restart: unless-stopped
    depends_on: { redis: { condition: service_healthy } }

  redis:
    image: redis:8
    # If Redis evicts a key, or loses one in a crash, a payment can run twice.
    command: [ redis-server, --appendonly, "yes", --appendfsync, always, --maxmemory-policy, noeviction ]
    restart: unless-stopped
    volumes: [ "redis:/data" ]
    healthcheck: { test: [ CMD, redis-cli, ping ], interval: 1s, retries: 60 }

  payments: # CHANGE: your service. This one makes a new payment for each request.
    image: python:3-alpine
    restart: unless-stopped
    command:
    - python3
    - -c
    - |
      import http.server, itertools

      numbers = itertools.count(1)

      class Payments(http.server.BaseHTTPRequestHandler):
          protocol_version = "HTTP/1.1"

          def do_POST(self):
              self.rfile.read(int(self.headers["content-length"]))
              payment = b'{"payment": %d}\n' % next(numbers)
              self.send_response(201)
              self.send_header("content-length", str(len(payment)))
              self.end_headers()
              self.wfile.write(payment)

      http.server.ThreadingHTTPServer(("", 8080), Payments).serve_forever()

volumes:
  redis:
