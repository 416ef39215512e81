# The virtual host and a route retry failures. They still do so for unguarded requests.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay: /v1/payments
# fail: /v1/payments
# fail: /v1/payments/legacy
# pass: /v1/products -H "x-status: 502" -H "x-copies: 3"
static_resources:
  listeners:
  - name: edge
    address: { socket_address: { address: 127.0.0.1, port_value: 10000 } }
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
              retry_policy: { retry_on: 5xx, num_retries: 2, per_try_timeout: 20s }
              routes:
              - match: { prefix: /v1/payments/legacy }
                route:
                  cluster: payments
                  prefix_rewrite: /charge
                  retry_policy: { retry_on: "gateway-error,reset", num_retries: 1 }
              - match: { prefix: / }
                route: { cluster: payments, timeout: 120s }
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
