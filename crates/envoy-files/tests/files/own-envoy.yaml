# A user's file with values that `--into` has to replace.
bootstrap_extensions: [ ]
static_resources:
  listeners:
  - name: edge
    per_connection_buffer_limit_bytes: 32768 # from the sizing guide
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          request_timeout: '10s'
          route_config:
            virtual_hosts:
            - name: api
              domains: ["*"]
              cors:
                allow_headers: authorization,content-type
              routes:
              - match: { prefix: /v1/ }
                route: &service { cluster: payments, prefix_rewrite: /, idle_timeout: 5s }
              - match: { path: /search }
                route: *service # the same service

          http_filters:
          - name: cors
            typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors }
          - name: jwt
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
              providers:
                login: { issuer: login }
              rules:
              - { match: { prefix: / }, requires: { provider_name: login } }
          # Always last.
          - name: router
            typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router }
  clusters:
  - &base
    name: search
    connect_timeout: 1s
  - <<: *base
    name: payments
