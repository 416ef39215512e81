# Only the canary route adds a header, and each replay draws its route again.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay at random: /v1/payments
# pass: /status
# pass: /about
static_resources:
  listeners:
  - name: edge
    address: { socket_address: { address: 127.0.0.1, port_value: 10000 } }
    filter_chains:
    - filters:
      - name: hcm
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: edge
          route_config:
            virtual_hosts:
            - name: api
              domains: ["*"]
              routes:
              - match: { prefix: /v1/, runtime_fraction: { default_value: { numerator: 50 } } }
                route: { cluster: other, prefix_rewrite: /z/ }
                response_headers_to_add: [{ header: { key: x-canary, value: "1" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }]
              - match: { prefix: /v1/ }
                route: { cluster: pay, prefix_rewrite: / }
              - match: { prefix: /status }
                route: { cluster: pay }
                response_headers_to_add: [{ header: { key: x-canary, value: never } }]
              - match: { prefix: /about }
                route: { cluster: pay }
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
  - name: pay
    connect_timeout: 1s
    load_assignment: { cluster_name: pay, endpoints: [{ lb_endpoints: [{ endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8081 } } } }] }] }
  - name: other
    connect_timeout: 1s
    load_assignment: { cluster_name: other, endpoints: [{ lb_endpoints: [{ endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8082 } } } }] }] }
