# A filter chooses a subset of the cluster's hosts.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay: /v1/payments -H "x-stage: beta"
# pay: /v1/payments -H "x-stage: beta"
# pay: /v1/payments -H "x-stage: live"
# pay: /v1/payments -H "x-stage: live"
# pass: /v1/products -H "x-stage: beta"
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
              rules:
              - { match: { prefix: / }, requires: { provider_name: login } }
          - name: envoy.filters.http.header_to_metadata
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.header_to_metadata.v3.Config
              request_rules: [{ header: x-stage, remove: true, on_header_present: { metadata_namespace: envoy.lb, key: stage } }]
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
  - name: payments
    lb_subset_config: { subset_selectors: [{ keys: [stage] }] }
    load_assignment:
      cluster_name: payments
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8081 } } }
          metadata: { filter_metadata: { envoy.lb: { stage: live } } }
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8082 } } }
          metadata: { filter_metadata: { envoy.lb: { stage: beta } } }
