- name: proxy_NAME
  type: STATIC
  connect_timeout: 5s
  transport_socket:
    name: envoy.transport_sockets.tls
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
      sni: payments.example
      common_tls_context:
        tls_certificates: [ CERTIFICATE ]
        validation_context: { trusted_ca: { filename: FOLDER/authority.pem } }
  load_assignment:
    cluster_name: proxy_NAME
    endpoints: [ { lb_endpoints: [ { endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: PORT } } } } ] } ]
