# The table, the virtual host and the route each add headers to responses. The route also rewrites the path.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay: /v1/payments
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
            response_headers_to_add:
            - header: { key: x-via, value: "table" }
            - header: { key: strict-transport-security, value: "max-age=31536000" }
            virtual_hosts:
            - name: api
              domains: ["*"]
              response_headers_to_add:
              - header: { key: x-via, value: "host" }
              - header: { key: x-frame-options, value: "DENY" }
              routes:
              - match: { prefix: /v1/ }
                route: { cluster: payments, prefix_rewrite: / }
                response_headers_to_add:
                - header: { key: x-via, value: "route" }
                - header: { key: link, value: "</terms>; rel=terms" }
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
