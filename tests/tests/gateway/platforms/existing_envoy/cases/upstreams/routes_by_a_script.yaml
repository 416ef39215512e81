# A script writes metadata, by which Envoy chooses the route. No route changes the request.
#
# into: --path /v1/payments --client-jwt-claim sub
# expect: accepted
# pay: /v1/payments -H "x-plan: gold"
# pay: /v1/payments -H "x-plan: basic"
# pass: /v1/products -H "x-plan: gold"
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
              - match:
                  prefix: /v1/
                  dynamic_metadata: [{ filter: shop, path: [{ key: plan }], value: { string_match: { exact: gold } } }]
                route: { cluster: gold }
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
          - name: envoy.filters.http.lua
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
              default_source_code:
                inline_string: |
                  function envoy_on_request(request)
                    request:streamInfo():dynamicMetadata():set("shop", "plan", request:headers():get("x-plan"))
                    request:headers():remove("x-plan")
                  end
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
  - name: gold
    load_assignment:
      cluster_name: gold
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8082 } } }
