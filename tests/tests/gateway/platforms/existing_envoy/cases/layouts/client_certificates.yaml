# A certificate names the client, and Envoy passes its details on. A client sends that header too.
#
# into: --config rules.json
# expect: accepted
# rules: { "rules": [{ "paths": ["/v1/payments"], "client": { "uri_san": true } }] }
# pay: https://api.localhost:10000/v1/payments --cert cert.pem --key key.pem -H "x-forwarded-client-cert: URI=mallory"
# pass: https://api.localhost:10000/v1/products --cert cert.pem --key key.pem
static_resources:
  listeners:
  - name: edge
    address: { socket_address: { address: 127.0.0.1, port_value: 10000 } }
    filter_chains:
    - transport_socket:
        name: envoy.transport_sockets.tls
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
          require_client_certificate: true
          common_tls_context:
            tls_certificates:
            - { certificate_chain: { filename: cert.pem }, private_key: { filename: key.pem } }
            validation_context: { trusted_ca: { filename: cert.pem } }
      filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: edge
          forward_client_cert_details: SANITIZE_SET
          set_current_client_cert_details: { uri: true }
          route_config:
            virtual_hosts:
            - name: api
              domains: ["*"]
              routes:
              - match: { prefix: /v1/ }
                route: { cluster: payments, prefix_rewrite: / }
          http_filters:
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
