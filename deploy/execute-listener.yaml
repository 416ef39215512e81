# You need this listener if guarded requests pass other filters after Latchkey, or if their routes rewrite
# them or add headers. Envoy executes the requests through this listener, with its filters and routes.
#
#   envoy -c envoy.yaml --config-yaml "$(cat execute-listener.yaml)"
#
# Envoy merges this file with envoy.yaml. Set `"execute": { "cluster": "latchkey_execute" }` in your
# rules. Envoy then needs about a third more CPU time than with `"direct": true`.

# Lets Envoy connect to its internal listener.
bootstrap_extensions:
- name: envoy.bootstrap.internal_listener
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.bootstrap.internal_listener.v3.InternalListener

static_resources:
  listeners:
  # CHANGE: add the filters that follow Latchkey before the router, and your routes.
  - name: latchkey_execute
    internal_listener: {}
    per_connection_buffer_limit_bytes: 1048576
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: latchkey_execute
          # The filter ends each call itself, after the rule's execute.timeout_ms and listen_ms.
          stream_idle_timeout: 0s
          # The first listener adds a few headers.
          max_request_headers_kb: 96
          common_http_protocol_options: { max_headers_count: 200 }
          server_header_transformation: PASS_THROUGH
          # The first listener has already checked or removed x-forwarded-client-cert.
          forward_client_cert_details: ALWAYS_FORWARD_ONLY
          http_filters:
          - name: latchkey_execute
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
              mutations:
                # One claim is one request, and only the filter ends it. These
                # override the retry policies and timeouts of all routes.
                request_mutations:
                - append: { header: { key: x-envoy-max-retries, value: "0" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                - append: { header: { key: x-envoy-upstream-rq-timeout-ms, value: "0" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                - append: { header: { key: x-envoy-upstream-rq-per-try-timeout-ms, value: "0" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                # These tell the filter whether a response comes from the upstream or from Envoy, and
                # whether the request reached the upstream. Without them, a refused connection looks
                # like a lost response.
                response_mutations:
                - append: { header: { key: x-latchkey-details, value: "%RESPONSE_CODE_DETAILS%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                - append: { header: { key: x-latchkey-attempts, value: "%UPSTREAM_REQUEST_ATTEMPT_COUNT%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                - append: { header: { key: x-latchkey-received, value: "%UPSTREAM_WIRE_BYTES_RECEIVED%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                # The host that the service has got, for conditions on `Location`.
                - append: { header: { key: x-latchkey-host, value: "%REQ(:AUTHORITY)%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                # Only present after a redirect, which starts the count of attempts again.
                - append: { header: { key: x-latchkey-redirected, value: "%REQ(X-ENVOY-ORIGINAL-URL):4%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
          route_config:
            name: latchkey_execute
            virtual_hosts:
            - name: all
              domains: [ "*" ]
              routes:
              - match: { prefix: "/" }
                route: { cluster: payments }

  clusters:
  - name: latchkey_execute # cluster
    connect_timeout: 1s
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        # The internal listener adds a few headers to each response. With Envoy's default limits,
        # responses with many headers would be lost here. Idle connections delay the end of a pod.
        common_http_protocol_options: { max_headers_count: 200, max_response_headers_kb: 160, idle_timeout: 5s }
        explicit_http_config: { http_protocol_options: {} }
    # The filter's executions_max limits these calls. A lower limit here would reject requests that
    # are already claimed.
    circuit_breakers:
      thresholds:
      - { max_connections: 16384, max_pending_requests: 16384, max_requests: 16384 }
    load_assignment:
      cluster_name: latchkey_execute
      endpoints:
      - lb_endpoints:
        - endpoint:
            address: { envoy_internal_address: { server_listener_name: latchkey_execute, endpoint_id: one } }
