# Each route rewrites the path in its own way, and the first route that matches counts.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay: /v1/payments?currency=eur
# pay: /v1/payments/7/refunds
# pay: /v1/payments -H "x-api-version: 2"
# pay: /v1/payments?dry_run=true
# pass: /v1/products
# pass: /v1/payments/7/refunds
# pass: /old -H "x-expect: 301"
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
              - match: { path: /old }
                redirect: { path_redirect: /v1/products }
              - match: { safe_regex: { regex: "/v1/payments/[0-9]+/refunds" } }
                route:
                  cluster: payments
                  regex_rewrite: { pattern: { regex: "^/v1/payments/([0-9]+)/refunds$" }, substitution: '/refunds/\1' }
              - match:
                  prefix: /v1/payments
                  headers: [{ name: x-api-version, string_match: { exact: "2" } }]
                route: { cluster: payments, prefix_rewrite: /next/payments }
              - match:
                  prefix: /v1/payments
                  query_parameters: [{ name: dry_run, present_match: true }]
                route: { cluster: catalog, prefix_rewrite: /quotes }
              - match: { prefix: /v1/ }
                route: { cluster: payments, prefix_rewrite: / } # The service has no versions.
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
  - name: catalog
    load_assignment:
      cluster_name: catalog
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8082 } } }
