# Three virtual hosts serve the same path: one as it is, one rewritten, and one not at all.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay: http://api.localhost:10000/v1/payments
# pay: http://tea.partners.localhost:10000/v1/payments
# pass: http://tea.partners.localhost:10000/v1/products
# pass: http://www.localhost:10000/v1/products -H "x-expect: 404"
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
            ignore_port_in_host_matching: true
            virtual_hosts:
            - name: api
              domains: [api.localhost]
              routes:
              - match: { prefix: / }
                route: { cluster: payments }
            - name: partners
              domains: ["*.partners.localhost"]
              routes:
              - match: { prefix: / }
                route: { cluster: catalog, prefix_rewrite: /partners/, host_rewrite_literal: api.localhost }
            - name: others
              domains: ["*"]
              routes:
              - match: { prefix: / }
                direct_response: { status: 404 }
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
