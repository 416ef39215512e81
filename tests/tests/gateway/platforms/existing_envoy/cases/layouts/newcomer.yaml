# A first user's file: TLS, `jwt_authn`, CORS, rewrites, retry policies and two clusters.
#
# into: --path /v1/payments --path /v1/refunds --client-jwt-claim sub
# expect: accepted
# pay: https://api.localhost:10000/v1/payments -H "origin: https://shop.localhost"
# pay: https://api.localhost:10000/v1/refunds --http1.1
# fail: https://api.localhost:10000/v1/payments
# preflight: https://api.localhost:10000/v1/payments -H "origin: https://shop.localhost"
# pass: https://api.localhost:10000/v1/products -H "x-status: 503" -H "x-copies: 3"
# pass: https://api.localhost:10000/healthz -H "authorization:"
admin:
  address: { socket_address: { address: 127.0.0.1, port_value: 0 } }

static_resources:
  listeners:
    - name: edge
      address: { socket_address: { address: 127.0.0.1, port_value: 10000 } }
      filter_chains:
        - transport_socket:
            name: envoy.transport_sockets.tls
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
              common_tls_context:
                tls_certificates:
                  - { certificate_chain: { filename: cert.pem }, private_key: { filename: key.pem } }
                alpn_protocols: [h2, http/1.1]
          filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: edge
                use_remote_address: true
                access_log:
                  - name: envoy.access_loggers.stdout
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog
                route_config:
                  virtual_hosts:
                    - name: api
                      domains: ["*"]
                      typed_per_filter_config:
                        envoy.filters.http.cors:
                          "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.CorsPolicy
                          allow_origin_string_match: [{ exact: "https://shop.localhost" }]
                          allow_methods: GET, POST
                          allow_headers: authorization, content-type
                          expose_headers: location
                      response_headers_to_add:
                        - header: { key: strict-transport-security, value: "max-age=31536000" }
                      routes:
                        - match: { path: /healthz }
                          direct_response: { status: 200, body: { inline_string: ok } }
                        # The payments team owns the next two routes.
                        - match: { prefix: /v1/payments }
                          route:
                            cluster: payments
                            prefix_rewrite: /payments
                            timeout: 30s
                            retry_policy: { retry_on: "5xx,reset", num_retries: 2, per_try_timeout: 8s }
                        - match: { prefix: /v1/refunds }
                          route:
                            cluster: payments
                            prefix_rewrite: /refunds
                            timeout: 30s # Banks are slow.
                        - match: { prefix: /v1/ }
                          route:
                            cluster: catalog
                            prefix_rewrite: /
                            retry_policy: { retry_on: 5xx, num_retries: 2, per_try_timeout: 5s }
                http_filters:
                  # Preflights have no token, so CORS comes first.
                  - name: envoy.filters.http.cors
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors
                  - name: envoy.filters.http.jwt_authn
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
                      providers:
                        login:
                          local_jwks: { filename: jwks.json }
                          issuer: https://login.localhost
                          audiences: [shop]
                          claim_to_headers: [{ header_name: x-user, claim_name: sub }]
                      rules:
                        - match: { path: /healthz }
                        - match: { prefix: /v1/ }
                          requires: { provider_name: login }
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
    - name: payments
      type: STRICT_DNS
      connect_timeout: 5s
      load_assignment:
        cluster_name: payments
        endpoints:
          - lb_endpoints:
              - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8081 } } }
    - name: catalog
      connect_timeout: 5s
      load_assignment:
        cluster_name: catalog
        endpoints:
          - lb_endpoints:
              - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8082 } } }
