# Responses name the weighted cluster and the host that answered, and repeat the rewritten path.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay at random: /v1/payments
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
                response_headers_to_add:
                - header: { key: x-host, value: "host %UPSTREAM_REMOTE_ADDRESS% for %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%" }
                - header: { key: x-path, value: "%REQ(:path)%" }
                - { header: { key: x-missing, value: "1" }, append_action: OVERWRITE_IF_EXISTS }
                route:
                  prefix_rewrite: /
                  weighted_clusters:
                    clusters:
                    - { name: blue, weight: 1, response_headers_to_add: [{ header: { key: x-colour, value: blue } }] }
                    - { name: green, weight: 1, response_headers_to_add: [{ header: { key: x-colour, value: green } }] }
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
  - name: blue
    load_assignment:
      cluster_name: blue
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8081 } } }
  - name: green
    load_assignment:
      cluster_name: green
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8082 } } }
