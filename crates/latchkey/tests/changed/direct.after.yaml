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
          route_config:
            virtual_hosts:
            - name: api
              domains: ["*"]
              routes:
              - match: { prefix: / }
                route: { cluster: payments } # the only service
          http_filters:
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
                            "direct": true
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
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
          stream_idle_timeout: 300s
    per_connection_buffer_limit_bytes: 2097152
  clusters:
  - name: payments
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
        http_filters:
        - name: latchkey_not_internal
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
            mutations:
              request_mutations:
              - remove: x-envoy-internal
        - name: envoy.filters.http.upstream_codec
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec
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
