# Our gateway
static_resources:
  listeners:
  - name: public
    address: { socket_address: { address: 127.0.0.1, port_value: 10000 } }
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: public
          access_log:
          - name: stdout
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog
          route_config:
            virtual_hosts:
            - name: api
              domains: ["*"]
              routes:
              - match: { prefix: /v1/ }
                route: { cluster: payments, prefix_rewrite: /api/, timeout: 20s, retry_policy: { retry_on: 5xx } }
                request_headers_to_add:
                - header: { key: x-client-address, value: "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%" }
              - match: { prefix: / }
                route: { cluster: payments } # the only service
          http_filters:
          # Latchkey generated this filter. It carries values to and from the internal listener.
          - name: latchkey_carry
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
              mutations:
                request_mutations:
                - remove: latchkey-carried-1
                - append:
                    header:
                      key: latchkey-carried-1
                      value: "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"
                    append_action: OVERWRITE_IF_EXISTS_OR_ADD
          # Latchkey guards the requests that match its rules. Add other filters above it.
          - name: latchkey
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.wasm.v3.Wasm
              config:
                name: latchkey
                allow_on_headers_stop_iteration: true
                failure_policy: FAIL_RELOAD
                root_id: latchkey
                configuration:
                  "@type": type.googleapis.com/google.protobuf.StringValue
                  value: |
                    {
                      "rules": [
                        {
                          "client": {
                            "fixed": "shop"
                          },
                          "name": "payments",
                          "on_conflict": {
                            "wait": {
                              "timeout_ms": 35000
                            }
                          },
                          "paths": [
                            "/v1/payments"
                          ],
                          "execute": {
                            "cluster": "latchkey_execute"
                          }
                        }
                      ]
                    }
                vm_config:
                  runtime: envoy.wasm.runtime.v8
                  vm_id: latchkey
                  code:
                    local:
                      filename: latchkey_plugin.wasm
                  environment_variables:
                    host_env_keys:
                    - LATCHKEY_SECRET
                    - LATCHKEY_TOKEN
          # Latchkey generated this filter. It removes the carried values from unguarded requests.
          - name: latchkey_carry_end
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
              mutations:
                request_mutations:
                - remove: latchkey-carried-1
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
          stream_idle_timeout: 300s
    per_connection_buffer_limit_bytes: 2097152
  # Latchkey generated this from your routes. If they change, run `latchkey envoy-config --into` again.
  - name: latchkey_execute
    per_connection_buffer_limit_bytes: 1048576
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          forward_client_cert_details: ALWAYS_FORWARD_ONLY
          generate_request_id: false
          max_request_headers_kb: 96
          server_header_transformation: PASS_THROUGH
          stat_prefix: latchkey_execute
          stream_idle_timeout: 0s
          access_log:
          - name: stdout
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog
              log_format:
                text_format_source:
                  inline_string: |
                    [%START_TIME%] "LATCHKEY %FILTER_STATE(none)% %PROTOCOL%" 0 %RESPONSE_FLAGS% 0 0 %DURATION% %RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)% "%REQ(X-FORWARDED-FOR)%" "%REQ(USER-AGENT)%" "%REQ(X-REQUEST-ID)%" "%REQ(:AUTHORITY)%" "%UPSTREAM_HOST%" latchkey_call=%REQ(X-REQUEST-ID)% latchkey_call_code=%RESPONSE_CODE%
          common_http_protocol_options:
            max_headers_count: 200
          http_filters:
          - name: latchkey_carried_state
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.set_filter_state.v3.Config
              on_request_headers:
              - factory_key: envoy.string
                object_key: latchkey-carried-1
                skip_if_empty: true
                format_string:
                  omit_empty_values: true
                  text_format_source:
                    inline_string: "%REQ(latchkey-carried-1)%"
          - name: latchkey_carried_headers
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
              mutations:
                request_mutations:
                - remove: latchkey-carried-1
          - name: latchkey_execute
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
              mutations:
                request_mutations:
                - append:
                    header:
                      key: x-envoy-max-retries
                      value: "0"
                    append_action: OVERWRITE_IF_EXISTS_OR_ADD
                - append:
                    header:
                      key: x-envoy-upstream-rq-timeout-ms
                      value: "0"
                    append_action: OVERWRITE_IF_EXISTS_OR_ADD
                - append:
                    header:
                      key: x-envoy-upstream-rq-per-try-timeout-ms
                      value: "0"
                    append_action: OVERWRITE_IF_EXISTS_OR_ADD
                response_mutations:
                - append:
                    header:
                      key: x-latchkey-details
                      value: "%RESPONSE_CODE_DETAILS%"
                    append_action: OVERWRITE_IF_EXISTS_OR_ADD
                - append:
                    header:
                      key: x-latchkey-attempts
                      value: "%UPSTREAM_REQUEST_ATTEMPT_COUNT%"
                    append_action: OVERWRITE_IF_EXISTS_OR_ADD
                - append:
                    header:
                      key: x-latchkey-host
                      value: "%REQ(:AUTHORITY)%"
                    append_action: OVERWRITE_IF_EXISTS_OR_ADD
                - append:
                    header:
                      key: x-latchkey-redirected
                      value: "%REQ(X-ENVOY-ORIGINAL-URL):4%"
                    append_action: OVERWRITE_IF_EXISTS_OR_ADD
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
              upstream_http_filters:
              - name: latchkey_one_try
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
                  default_source_code:
                    inline_string: |
                      function envoy_on_request(request)
                        local metadata = request:streamInfo():dynamicMetadata()
                        if metadata:get("latchkey_one_try") then request:respond({ [":status"] = "504" }, "") end
                        metadata:set("latchkey_one_try", "sent", true)
                      end
              - name: envoy.filters.http.upstream_codec
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec
          route_config:
            name: latchkey_execute
            virtual_hosts:
            - name: api
              domains:
              - "*"
              routes:
              - match:
                  prefix: /v1/
                request_headers_to_add:
                - header:
                    key: x-client-address
                    value: "%FILTER_STATE(latchkey-carried-1:PLAIN)%"
                route:
                  cluster: payments
                  prefix_rewrite: /api/
                typed_per_filter_config:
                  latchkey_execute:
                    "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutationPerRoute
                    mutations:
                      request_mutations:
                      - append:
                          header:
                            key: x-envoy-hedge-on-per-try-timeout
                            value: "true"
                          append_action: OVERWRITE_IF_EXISTS_OR_ADD
                      - append:
                          header:
                            key: x-envoy-upstream-rq-per-try-timeout-ms
                            value: "20000"
                          append_action: OVERWRITE_IF_EXISTS_OR_ADD
              - match:
                  prefix: /
                route:
                  cluster: payments
                typed_per_filter_config:
                  latchkey_execute:
                    "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutationPerRoute
                    mutations:
                      request_mutations:
                      - append:
                          header:
                            key: x-envoy-hedge-on-per-try-timeout
                            value: "true"
                          append_action: OVERWRITE_IF_EXISTS_OR_ADD
                      - append:
                          header:
                            key: x-envoy-upstream-rq-per-try-timeout-ms
                            value: "15000"
                          append_action: OVERWRITE_IF_EXISTS_OR_ADD
    internal_listener: {}
    metadata:
      filter_metadata:
        latchkey:
          generated: true
  clusters:
  - name: payments
    outlier_detection: { consecutive_5xx: 3 }
    load_assignment:
      cluster_name: payments
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8080 } } }
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        common_http_protocol_options:
          idle_timeout: 1s
        explicit_http_config:
          http_protocol_options: {}
  # Latchkey keeps its keys here: the state endpoint of `latchkey serve`.
  - name: latchkey
    connect_timeout: 1s
    ignore_health_on_host_removal: true
    type: STATIC
    common_lb_config:
      healthy_panic_threshold:
        value: 1
    health_checks:
    - healthy_threshold: 1
      initial_jitter: 0.01s
      interval: 1s
      no_traffic_interval: 1s
      timeout: 1s
      unhealthy_threshold: 1
      http_health_check:
        path: /readyz
    load_assignment:
      cluster_name: latchkey
      endpoints:
      - lb_endpoints:
        - endpoint:
            address:
              socket_address:
                address: "127.0.0.1"
                port_value: 7070
    metadata:
      filter_metadata:
        latchkey:
          # Latchkey noted what else it has changed, so that `--remove` can undo it. Do not edit this.
          undo: |
            {"set":{"at":["static_resources","clusters",{"name":"payments"},"typed_extension_protocol_options"],"to":{"envoy.extensions.upstreams.http.v3.HttpProtocolOptions":{"@type":"type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions","common_http_protocol_options":{"idle_timeout":"1s"},"explicit_http_config":{"http_protocol_options":{}}}}}}
            {"set":{"at":["static_resources","listeners",{"name":"public"},"filter_chains",0,"filters",{"name":"envoy.filters.network.http_connection_manager"},"typed_config","stream_idle_timeout"],"to":"300s"}}
            {"set":{"at":["static_resources","listeners",{"name":"public"},"per_connection_buffer_limit_bytes"],"to":2097152}}
  # Latchkey generated this cluster. It leads to the internal listener.
  - name: latchkey_execute
    connect_timeout: 1s
    circuit_breakers:
      thresholds:
      - max_connections: 16384
        max_pending_requests: 16384
        max_requests: 16384
    load_assignment:
      cluster_name: latchkey_execute
      endpoints:
      - lb_endpoints:
        - endpoint:
            address:
              envoy_internal_address:
                endpoint_id: one
                server_listener_name: latchkey_execute
    metadata:
      filter_metadata:
        latchkey:
          generated: true
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        common_http_protocol_options:
          idle_timeout: 5s
          max_headers_count: 200
          max_response_headers_kb: 160
        explicit_http_config:
          http_protocol_options: {}
bootstrap_extensions:
- name: envoy.bootstrap.internal_listener
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.bootstrap.internal_listener.v3.InternalListener
