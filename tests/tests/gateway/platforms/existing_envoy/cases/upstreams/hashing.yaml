# Each account stays with one of three hosts.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay: /v1/payments -H "x-account: ada"
# pay: /v1/payments -H "x-account: bob"
# pay: /v1/payments -H "x-account: cyd"
# pay: /v1/payments -H "x-account: dan"
# pay: /v1/payments -H "x-account: eve"
# pay: /v1/payments -H "x-account: fay"
# pay: /v1/payments -H "x-account: gus"
# pay: /v1/payments -H "x-account: hal"
# pass: /v1/products -H "x-account: ada"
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
              - match: { prefix: / }
                route:
                  cluster: payments
                  hash_policy: [{ header: { header_name: x-account } }]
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
    lb_policy: RING_HASH
    load_assignment:
      cluster_name: payments
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8081 } } }
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8082 } } }
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8083 } } }
