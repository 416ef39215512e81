# An Envoy that enforces Idempotency-Key in front of a payments service, through Latchkey.
#
#   latchkey envoy-config > envoy.yaml   # also writes the filter, and the secret in latchkey.env
#   set -a; . ./latchkey.env; set +a
#   latchkey serve &
#   envoy -c envoy.yaml
#
# Keep latchkey.env, and keep it private. With another secret, retries of earlier requests get 503.
# You can run it unchanged with Envoy 1.36 or later. Adapt the lines marked CHANGE.
#
#   client ── ingress ── authentication ── latchkey ── payments
#                                             ┊
#                                  latchkey cluster (claims, outcomes)
#
# Guarded requests go from the filter straight to their route's cluster. If they need other filters after
# Latchkey, or if their routes rewrite them, add the listener in execute-listener.yaml.
node: { id: gateway-1, cluster: gateways } # CHANGE: the dashboard shows the gateway's id

admin:
  address: { socket_address: { address: "127.0.0.1", port_value: 9901 } }

overload_manager:
  resource_monitors:
  # CHANGE: as many connections of clients as the machine has memory for.
  - name: envoy.resource_monitors.global_downstream_max_connections
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig
      max_active_downstream_connections: 10000
  # CHANGE: below the memory that Envoy may use. Near this limit, it rejects requests instead of being killed.
  - name: envoy.resource_monitors.fixed_heap
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig
      max_heap_size_bytes: 4294967296
  actions:
  - name: envoy.overload_actions.stop_accepting_requests
    triggers: [ { name: envoy.resource_monitors.fixed_heap, threshold: { value: 0.95 } } ]

static_resources:
  listeners:
  - name: ingress
    address: { socket_address: { address: "127.0.0.1", port_value: 10000 } }
    # Envoy holds bodies until their claim is answered. Keep this above the request_body_max_bytes
    # of every rule. Otherwise Envoy rejects large requests in plain text, before the rule can
    # answer with a problem document.
    per_connection_buffer_limit_bytes: 2097152
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: ingress
          http2_protocol_options:
            # The filter hands over each response whole. This lets 1 GiB of them wait for a slow HTTP/2 client.
            max_outbound_frames: 70000
          # The alerts send you to this log. docs/metrics.md explains its fields.
          access_log:
          - name: envoy.access_loggers.stdout
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog
              log_format:
                json_format:
                  time: "%START_TIME%"
                  method: "%REQ(:METHOD)%"
                  path: "%PATH(NQ)%"
                  status: "%RESPONSE_CODE%"
                  details: "%RESPONSE_CODE_DETAILS%"
                  duration_ms: "%DURATION%"
                  request_id: "%REQ(X-REQUEST-ID)%"
                  trace_id: "%TRACE_ID%"
                  latchkey_rule: "%FILTER_STATE(wasm.latchkey_rule:PLAIN)%"
                  latchkey_identity: "%FILTER_STATE(wasm.latchkey_identity:PLAIN)%"
                  latchkey_outcome: "%FILTER_STATE(wasm.latchkey_outcome:PLAIN)%"
                  latchkey_attempt: "%FILTER_STATE(wasm.latchkey_attempt:PLAIN)%"
                  latchkey_claim_us: "%FILTER_STATE(wasm.latchkey_claim_us:PLAIN)%"
                  latchkey_upstream_us: "%FILTER_STATE(wasm.latchkey_upstream_us:PLAIN)%"
                  latchkey_store_us: "%FILTER_STATE(wasm.latchkey_store_us:PLAIN)%"
          # Route timeouts do not cover requests that wait for their claim, but these do. Keep both
          # above every rule's execute.timeout_ms and on_conflict.wait.timeout_ms. The first also ends
          # slower uploads, which hold memory. The second ends streams that are silent for this long.
          request_timeout: 300s
          stream_idle_timeout: 300s
          # Authentication needs all headers, so this is how long a stranger can hold their memory.
          request_headers_timeout: 10s
          # Other upgrades get 403. Envoy may forward their bytes before your service has agreed, and
          # the service could read those bytes as requests that nothing has checked.
          upgrade_configs: [ { upgrade_type: websocket } ]
          # In `attached` mode, Envoy answers if the upstream sends half a response. This tells the
          # client that its request may have been executed.
          local_reply_config:
            mappers:
            - filter:
                and_filter:
                  filters:
                  - response_flag_filter: { flags: [ UC, UR, LR, UPE ] }
                  - extension_filter:
                      name: half_a_response
                      typed_config:
                        "@type": type.googleapis.com/envoy.extensions.access_loggers.filters.cel.v3.ExpressionFilter
                        expression: >-
                          response.code_details.startsWith('upstream_reset_after_response_started')
                          && 'wasm.latchkey_pass' in filter_state
              body_format_override:
                content_type: application/problem+json
                json_format:
                  type: https://latchkey.dev/problems/idempotency-outcome-unknown
                  title: The result of the request is unknown
                  status: "%RESPONSE_CODE%"
                  detail: >-
                    The service did not send a complete response. The request may have been processed.
                    Retry with the same key to learn more.
                  retryable: true
              headers_to_add:
              - header: { key: x-should-retry, value: "true" }
              - header: { key: stripe-should-retry, value: "true" }
              - header: { key: cache-control, value: no-store }
          # Only authentication may set the client's name. Envoy removes a caller's own before any filter runs.
          early_header_mutation_extensions:
          - name: latchkey_remove_x-client-id
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation
              mutations: [ { remove: x-client-id } ]
          http_filters:
          # Authentication must come before Latchkey, because keys belong to a client, and clients
          # without access must not get replays. CHANGE: use any filter that sets a stable client
          # name, which clients cannot forge (JWT, mutual TLS, external authorisation). Envoy's
          # security team does not support this one yet.
          - name: envoy.filters.http.api_key_auth
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.api_key_auth.v3.ApiKeyAuth
              key_sources: [ { header: x-api-key } ]
              # CHANGE: the example's keys are public. `latchkey envoy-config` takes yours from LATCHKEY_API_KEYS.
              credentials:
              - { key: acme-demo-key, client: acme }
              - { key: globex-demo-key, client: globex }
              forwarding: { header: x-client-id, hide_credentials: true }
          - name: latchkey
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.wasm.v3.Wasm
              config:
                name: latchkey
                root_id: latchkey
                # The filter holds the headers until the claim is answered. Without this setting, it
                # never sees a body.
                allow_on_headers_stop_iteration: true
                # With FAIL_OPEN, requests could pass unguarded.
                failure_policy: FAIL_RELOAD
                vm_config:
                  # Before Envoy 1.39, an update with other variables needs another id too.
                  vm_id: latchkey
                  runtime: envoy.wasm.runtime.v8
                  code: { local: { filename: "latchkey_plugin.wasm" } } # CHANGE
                  # Secrets come from Envoy's environment, because config dumps show this file.
                  environment_variables: { host_env_keys: [ LATCHKEY_SECRET, LATCHKEY_TOKEN ] }
                configuration:
                  "@type": type.googleapis.com/google.protobuf.StringValue
                  # CHANGE: docs/filter.md explains each field.
                  value: |
                    {
                      "previous_namespace": "demo",
                      "secrets": [ { "id": "1", "env": "LATCHKEY_SECRET" } ],
                      "state": { "cluster": "latchkey", "token_env": "LATCHKEY_TOKEN", "token_optional": true },
                      "rules": [
                        {
                          "name": "payments",
                          "match": { "path_prefix": "/payments" },
                          "execute": { "direct": true, "timeout_ms": 30000 },
                          "client": { "header": "x-client-id" }
                        }
                      ]
                    }
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
          # The routes of unguarded requests.
          route_config:
            name: ingress
            virtual_hosts:
            - name: all
              domains: [ "*" ]
              routes:
              # Without a timeout, streams and slow requests take as long as they need.
              - match: { prefix: "/" }
                route: { cluster: payments, timeout: 0s }

  clusters:
  - name: payments # CHANGE: your service
    type: STATIC
    connect_timeout: 1s
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        # CHANGE: less than your service's keep-alive timeout. If the service closes a connection
        # just as Envoy sends a payment on it, the outcome is unknown.
        common_http_protocol_options: { idle_timeout: 1s }
        explicit_http_config: { http_protocol_options: {} }
        # Envoy marks the filter's direct requests as internal, also for clients from the internet. This
        # removes the mark from all requests to the service.
        http_filters:
        - name: not_internal
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
            mutations: { request_mutations: [ { remove: x-envoy-internal } ] }
        - name: envoy.filters.http.upstream_codec
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec
    # The filter gives each client a share. With Envoy's default of 1024 requests, one client's slow
    # requests could take the place of all others here.
    circuit_breakers:
      thresholds:
      - { max_connections: 16384, max_pending_requests: 16384, max_requests: 16384 }
    load_assignment:
      cluster_name: payments
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: "127.0.0.1", port_value: 8080 } } }

  # CHANGE: add TLS from state-tls/cluster.yaml if the server is on another machine.
  - name: latchkey # the state endpoint of `latchkey serve`
    type: STATIC
    connect_timeout: 1s
    # With several servers, Envoy skips those that are not ready.
    health_checks:
    - http_health_check: { path: /readyz }
      timeout: 1s
      # Give each health check a jitter. Otherwise the first one times out while Envoy compiles the filter.
      initial_jitter: 0.01s
      interval: 1s
      no_traffic_interval: 1s
      healthy_threshold: 1
      unhealthy_threshold: 1
    ignore_health_on_host_removal: true
    # Only if none is ready, it tries all. So a single server is used as soon as it is back.
    common_lb_config: { healthy_panic_threshold: { value: 1 } }
    load_assignment:
      cluster_name: latchkey
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: "127.0.0.1", port_value: 7070 } } }
