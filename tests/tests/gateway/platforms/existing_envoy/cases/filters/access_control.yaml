# After `jwt_authn`, RBAC looks at a claim and at the client's address, and an external service adds headers.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay: /v1/payments --interface 127.0.0.7
# pass: /v1/payments -d amount=1 --interface 127.0.0.8 -H "x-expect: 403"
# pass: /v1/products --interface 127.0.0.7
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
                route: { cluster: payments, prefix_rewrite: / }
          http_filters:
          - name: envoy.filters.http.jwt_authn
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
              providers:
                login:
                  local_jwks: { filename: jwks.json }
                  forward: true
                  payload_in_metadata: token
              rules:
              - { match: { prefix: / }, requires: { provider_name: login } }
          - name: envoy.filters.http.rbac
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC
              rules:
                policies:
                  office:
                    permissions: [{ any: true }]
                    principals:
                    - and_ids:
                        ids:
                        - direct_remote_ip: { address_prefix: 127.0.0.7, prefix_len: 32 }
                        - metadata:
                            filter: envoy.filters.http.jwt_authn
                            path: [{ key: token }, { key: sub }]
                            value: { string_match: { exact: alice } }
          - name: envoy.filters.http.ext_authz
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
              http_service:
                server_uri: { uri: "http://127.0.0.1:8090", cluster: accounts, timeout: 20s }
                authorization_response:
                  allowed_upstream_headers: { patterns: [{ exact: x-account }, { exact: x-plan }] }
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
  - name: accounts
    load_assignment:
      cluster_name: accounts
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8090 } } }
