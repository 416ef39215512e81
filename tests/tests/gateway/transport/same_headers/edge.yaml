use_remote_address: true
add_user_agent: true
via: gateway
forward_client_cert_details: SANITIZE_SET
set_current_client_cert_details: { uri: true }
tracing:
  random_sampling: { value: PERCENT }
  provider:
    name: envoy.tracers.opentelemetry
    typed_config:
      "@type": type.googleapis.com/envoy.config.trace.v3.OpenTelemetryConfig
      grpc_service: { envoy_grpc: { cluster_name: no_collector } }
