transport_socket:
  name: envoy.transport_sockets.tls
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
    require_client_certificate: true
    common_tls_context:
      tls_certificates: [ { certificate_chain: { filename: FOLDER/gateway.pem }, private_key: { filename: FOLDER/gateway.key } } ]
      validation_context: { trusted_ca: { filename: FOLDER/authority.pem } }
