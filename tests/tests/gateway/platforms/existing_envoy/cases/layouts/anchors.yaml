# Routes and listeners share parts through anchors. The second listener has no payments.
#
# into: --path /v1/payments --client-jwt-claim sub --path /v1/charges
# expect: accepted
# written out: *filters
# pay: /v1/payments
# pay: /v1/charges
# fail: /v1/charges
# pass: /v1/products -H "x-status: 502" -H "x-copies: 2"
# pass: http://api.localhost:10001/v1/products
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
              - match: { prefix: /v1/payments }
                route: &to_payments
                  cluster: payments
                  prefix_rewrite: /payments
                  retry_policy: &retries { retry_on: 5xx, num_retries: 1, per_try_timeout: 20s }
                request_headers_to_add: &marks
                - header: { key: x-via, value: edge }
              - match: { prefix: /v1/charges }
                route: *to_payments # The old name.
                request_headers_to_add: *marks
              - match: { prefix: / }
                route: { cluster: catalog, retry_policy: *retries }
          http_filters: &filters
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
  - name: office
    address: { socket_address: { address: 127.0.0.1, port_value: 10001 } }
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: office
          route_config:
            virtual_hosts:
            - name: api
              domains: ["*"]
              routes:
              - match: { prefix: /v1/products }
                route: { cluster: catalog }
          http_filters: *filters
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
