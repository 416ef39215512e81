# The user asks for attached mode. The route rewrites, retries, and adds a claim and a header of responses.
#
# into: --path /v1/payments --client-jwt-claim sub --attached
# expect: accepted
# pay: /v1/payments
# pay: /v1/payments -H "x-user: mallory"
# pass: /v1/products -H "x-user: mallory"
# fail: /v1/payments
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
              - match: { prefix: /v1/ }
                route: { cluster: payments, prefix_rewrite: /, retry_policy: { retry_on: 5xx } }
                request_headers_to_add:
                - header: { key: x-user, value: "%DYNAMIC_METADATA(envoy.filters.http.jwt_authn:token:sub)%" }
                  append_action: OVERWRITE_IF_EXISTS_OR_ADD
                response_headers_to_add:
                - header: { key: x-frame-options, value: "DENY" }
          http_filters:
          - name: envoy.filters.http.jwt_authn
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
              providers:
                login:
                  local_jwks: { filename: jwks.json }
                  payload_in_metadata: token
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
