# The table, the virtual host and the route each add, overwrite and remove headers of requests.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay: /v1/payments -H "x-via: client" -H "x-tier: gold" -H "x-debug: 1" -H "cookie: a=1" -H "x-staff: 1" -H "x-locale: de"
# pay: /v1/payments
# pass: /v1/products -H "x-via: client" -H "x-tier: gold" -H "x-debug: 1"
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
            most_specific_header_mutations_wins: true
            request_headers_to_remove: [x-debug]
            request_headers_to_add:
            - header: { key: x-via, value: "table" }
            - header: { key: x-tier, value: "table" }
              append_action: OVERWRITE_IF_EXISTS_OR_ADD
            virtual_hosts:
            - name: api
              domains: ["*"]
              request_headers_to_remove: [cookie]
              request_headers_to_add:
              - header: { key: x-via, value: "host" }
              - header: { key: x-locale, value: "en" }
                append_action: ADD_IF_ABSENT
              routes:
              - match: { prefix: / }
                route: { cluster: payments }
                request_headers_to_remove: [x-staff]
                request_headers_to_add:
                - header: { key: x-via, value: "route" }
                - header: { key: x-tier, value: "route" }
                  append_action: OVERWRITE_IF_EXISTS_OR_ADD
                - header: { key: x-called, value: "%REQ(:METHOD)% %REQ(:PATH)%" }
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
