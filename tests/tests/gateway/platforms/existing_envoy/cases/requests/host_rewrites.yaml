# Routes rewrite the host: to a fixed name, to a header's value, and to the name of the endpoint.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay: /v1/payments
# pay: /v1/payments/regional -H "x-region-host: eu.localhost"
# pay: /v1/payments/partner
# pass: /v1/products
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
              routes:
              - match: { prefix: /v1/payments/regional }
                route: { cluster: payments, host_rewrite_header: x-region-host }
              - match: { prefix: /v1/payments/partner }
                route: { cluster: partner, auto_host_rewrite: true }
              - match: { prefix: / }
                route: { cluster: payments, host_rewrite_literal: payments.localhost, append_x_forwarded_host: true }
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
  - name: partner
    type: STRICT_DNS
    dns_lookup_family: V4_ONLY
    load_assignment:
      cluster_name: partner
      endpoints:
      - lb_endpoints:
        - endpoint: { hostname: partner.localhost, address: { socket_address: { address: 127.0.0.1, port_value: 8082 } } }
