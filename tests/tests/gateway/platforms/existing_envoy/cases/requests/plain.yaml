# Nothing changes a request. The file has no `payload_in_metadata`, and a buffer below the size of one payment.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay: /v1/payments
# pay: /v1/payments/7/capture?expand=customer&note=a%20b -X PATCH -H "x-tag: a" -H "x-tag: b" -H "cookie: a=1; b=2"
# pay: /v1/payments --data-binary @large.json
# pay: /v1/payments -H "transfer-encoding: chunked" -H "x-status: 402"
# pass: /v1/payments/7
# pass: /v1/products/a%2Fb//c
# pass: /v1/search -d q=tea -H "idempotency-key: mine"
# pass: /v1/payments -d amount=1 -H "authorization: Bearer forged" -H "x-expect: 401"
static_resources:
  listeners:
  - name: edge
    address: { socket_address: { address: 127.0.0.1, port_value: 10000 } }
    per_connection_buffer_limit_bytes: 32768
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: edge
          route_config:
            virtual_hosts:
            - name: api
              domains: ["*"]
              routes:
              - match: { prefix: / }
                route: { cluster: payments }
          http_filters:
          - name: envoy.filters.http.jwt_authn
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
              providers:
                login:
                  local_jwks: { filename: jwks.json }
              rules:
              - { match: { prefix: / }, requires: { provider_name: login } }
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
  - name: payments
    load_assignment:
      cluster_name: payments
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8081 } } }
