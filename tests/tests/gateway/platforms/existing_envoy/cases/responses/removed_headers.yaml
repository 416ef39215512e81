# Routes remove and overwrite headers that the service has sent, and add one only if it is absent.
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
            response_headers_to_remove: [x-served-by]
            virtual_hosts:
            - name: api
              domains: ["*"]
              response_headers_to_remove: [x-powered-by]
              routes:
              - match: { prefix: / }
                route: { cluster: payments }
                response_headers_to_add:
                - header: { key: cache-control, value: "no-store" }
                  append_action: OVERWRITE_IF_EXISTS_OR_ADD
                - header: { key: content-type, value: "text/plain" }
                  append_action: ADD_IF_ABSENT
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
