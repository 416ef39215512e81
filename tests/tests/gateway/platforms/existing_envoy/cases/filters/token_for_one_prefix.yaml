# `jwt_authn` asks for a token only below `/v1`. A stranger sends a client's name with other spellings of that path.
#
# into: --path /v1/payments --client-header x-user
# expect: accepted
# pay: /v1/payments
# pay: /v1/payments -H "x-user: mallory"
# forge: /V1/payments -H "authorization:" -H "x-user: alice"
# forge: //v1/payments -H "authorization:" -H "x-user: alice"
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
                route: { cluster: payments }
          http_filters:
          - name: envoy.filters.http.jwt_authn
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
              providers:
                login:
                  local_jwks: { filename: jwks.json }
                  forward: true
                  claim_to_headers: [{ header_name: x-user, claim_name: sub }]
              rules:
              - { match: { prefix: /v1 }, requires: { provider_name: login } }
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
