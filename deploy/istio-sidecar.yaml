# Latchkey in the sidecar of a service. docs/kubernetes.md explains how to install it.
# This file has both stages. Apply it as a whole only to update Latchkey. To install or remove Latchkey, print
# one stage at a time with --stage 1 and --stage 2.
# `latchkey envoy-config --for istio-sidecar --envoy DUMP` reads the names and routes of your Envoy. Without
# --envoy, you have to check the lines marked CHANGE.

# STAGE 1 prepares the pods, and changes no request. Add these fields to the pod's template:
#
#   metadata:
#     # A pod that stops waits for running payments. By default, Istio ends Envoy after 5 s.
#     annotations: { proxy.istio.io/config: "terminationDrainDuration: 60s" }
#   spec:
#     terminationGracePeriodSeconds: 70
#     containers:
#     - name: istio-proxy
#       image: auto
#       env:
#       - { name: LATCHKEY_SECRET, valueFrom: { secretKeyRef: { name: latchkey-filter, key: secret } } }
#       - { name: LATCHKEY_TOKEN, valueFrom: { secretKeyRef: { name: latchkey-filter, key: token } } }
#       # Tells `latchkey envoy-config` that the pod has them.
#       - { name: ISTIO_META_LATCHKEY, value: "LATCHKEY_SECRET,LATCHKEY_TOKEN" }
#
# If the filter's registry needs a login, create the Secret latchkey-registry with `kubectl create secret
# docker-registry`, and add these too. Istio has no pull secrets for an EnvoyFilter.
#
#       - { name: DOCKER_CONFIG, value: /etc/latchkey-registry }
#       volumeMounts: [ { name: latchkey-registry, mountPath: /etc/latchkey-registry, readOnly: true } ]
#     volumes:
#     - name: latchkey-registry
#       secret: { secretName: latchkey-registry, items: [ { key: .dockerconfigjson, path: config.json } ] }

apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: { name: latchkey-stage-1, namespace: payments }
spec:
  workloadSelector: { labels: { app: payments } }
  configPatches:
  # Running payments end with this cluster, so it has to outlive the filter.
  - applyTo: CLUSTER
    match: { context: SIDECAR_INBOUND }
    patch:
      operation: ADD
      value:
        name: latchkey_execute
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
---
# STAGE 2 switches the filter on.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: { name: latchkey, namespace: payments }
spec:
  workloadSelector: { labels: { app: payments } }
  configPatches:
  # The filter. Each pod downloads the image. If that fails, a running pod keeps the filter that it has.
  - applyTo: EXTENSION_CONFIG
    match: { context: SIDECAR_INBOUND }
    patch:
      operation: ADD
      value:
        name: latchkey
        typed_config: &filter
          "@type": type.googleapis.com/envoy.extensions.filters.http.wasm.v3.Wasm
          config:
            name: latchkey
            root_id: latchkey
            # The filter holds the headers until the claim is answered. Without this setting, which
            # WasmPlugin does not have, it never sees a body.
            allow_on_headers_stop_iteration: true
            # With FAIL_OPEN, requests could pass unguarded.
            failure_policy: FAIL_RELOAD
            vm_config:
              vm_id: latchkey
              runtime: envoy.wasm.runtime.v8
              # Build and push this image yourself, and pass its name with --filter: see docs/install.md#images.
              # This placeholder cannot be pulled. If you apply it, guarded requests fail.
              code: { remote: { http_uri: { uri: "oci://registry.invalid/filter:0.10.0", timeout: 30s } } } # CHANGE
              environment_variables: { host_env_keys: [ LATCHKEY_SECRET, LATCHKEY_TOKEN ] }
            configuration:
              "@type": type.googleapis.com/google.protobuf.StringValue
              value: |
                {
                  "previous_namespace": "demo",
                  "rules": [ {
                    "client": { "uri_san": true },
                    "execute": { "cluster": "latchkey_execute" },
                    "match": { "path_prefix": "/payments" },
                    "name": "payments"
                  } ],
                  "secrets": [ { "env": "LATCHKEY_SECRET", "id": "1" } ],
                  "state": { "cluster": "outbound|7070||latchkey.latchkey.svc.cluster.local", "token_env": "LATCHKEY_TOKEN" }
                }
  # The next two patches let payments finish when the image changes. Their listener takes no requests. The name
  # of its filter changes with the image, so Envoy drains that listener, and keeps the old VM for that time.
  - applyTo: EXTENSION_CONFIG
    match: { context: SIDECAR_INBOUND }
    patch:
      operation: ADD
      # CHANGE: the image's name is only a label here.
      value: { name: &vm "latchkey-vm oci://registry.invalid/filter:0.10.0 LATCHKEY_SECRET LATCHKEY_TOKEN", typed_config: *filter }
  - applyTo: LISTENER
    match: { context: SIDECAR_INBOUND }
    patch:
      operation: ADD
      value:
        name: latchkey_vm
        internal_listener: {}
        filter_chains:
        - filters:
          - name: latchkey_vm
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
              stat_prefix: latchkey_vm
              route_config: {}
              http_filters:
              - name: *vm
                config_discovery:
                  config_source: { ads: {}, resource_api_version: V3 }
                  type_urls: [ type.googleapis.com/envoy.extensions.filters.http.wasm.v3.Wasm ]
              - name: envoy.filters.http.router
                typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router }
  # Just before the router: authentication and authorisation come first.
  - applyTo: HTTP_FILTER
    match:
      context: SIDECAR_INBOUND
      listener:
        portNumber: 8080
        filterChain: { filter: { name: envoy.filters.network.http_connection_manager, subFilter: { name: envoy.filters.http.router } } }
    patch:
      operation: INSERT_BEFORE
      value:
        name: latchkey
        config_discovery:
          config_source: { ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3 }
          type_urls:
          - type.googleapis.com/envoy.extensions.filters.http.wasm.v3.Wasm
          - type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
          # A pod that has no filter runs this instead. It rejects each request that could be guarded.
          default_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
            default_source_code:
              inline_string: |
                function envoy_on_request(request)
                  local path = (request:headers():get(":path") or ""):match("^[^?]*"):lower()
                  if not (path:find("payments") or path:find("%%")) then return end
                  local method = request:headers():get(":method")
                  local only_reads = method == "GET" or method == "HEAD" or method == "OPTIONS" -- unless a header overrides the method
                  for name in pairs(request:headers()) do
                    if name:find("^x.*method") then only_reads = false end
                  end
                  if only_reads then return end
                  request:respond({ [":status"] = "503" }, "Latchkey's filter has not loaded, so this request was not sent.\n")
                end
  - applyTo: NETWORK_FILTER
    match:
      context: SIDECAR_INBOUND
      listener: { portNumber: 8080, filterChain: { filter: { name: envoy.filters.network.http_connection_manager } } }
    patch:
      operation: MERGE
      value:
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          # Timeouts of routes do not cover requests that wait for their claim, and Istio sets no other.
          # CHANGE: these apply to all routes. request_timeout ends slow uploads.
          request_timeout: 60s
          stream_idle_timeout: 300s
          http2_protocol_options:
            # The filter hands over each response whole. This lets 1 GiB of them wait for a slow HTTP/2 client.
            max_outbound_frames: 70000
          # Next to Istio's own logs, a line for each request that Latchkey handles. The alerts send you to it.
          access_log:
          - name: latchkey
            filter:
              extension_filter:
                name: envoy.access_loggers.extension_filters.cel
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.access_loggers.filters.cel.v3.ExpressionFilter
                  expression: "'wasm.latchkey_rule' in filter_state || 'wasm.latchkey_outcome' in filter_state"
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
  - applyTo: LISTENER
    match: { context: SIDECAR_INBOUND }
    # Envoy holds bodies until their claim is answered.
    patch: { operation: MERGE, value: { per_connection_buffer_limit_bytes: 2097152 } }
  # Envoy executes guarded requests through this listener.
  - applyTo: LISTENER
    match: { context: SIDECAR_INBOUND }
    patch:
      operation: ADD
      value:
        name: latchkey_execute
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
                    # Only present after a redirect, which starts the count of attempts again.
                    - append: { header: { key: x-latchkey-redirected, value: "%REQ(X-ENVOY-ORIGINAL-URL):4%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
              # Istio's cluster takes its address from the client's connection, which the filter's call does not have.
              # One of these two is a valid address, for IPv4 or for IPv6.
              - name: latchkey_destination
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.filters.http.set_filter_state.v3.Config
                  on_request_headers:
                  - object_key: envoy.network.transport_socket.original_dst_address
                    format_string: { text_format_source: { inline_string: "%ENVIRONMENT(INSTANCE_IP)%:8080" } }
                  - object_key: envoy.network.transport_socket.original_dst_address
                    format_string: { text_format_source: { inline_string: "[%ENVIRONMENT(INSTANCE_IP)%]:8080" } }
              - name: envoy.filters.http.router
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
              route_config:
                name: latchkey_execute
                validate_clusters: false
                virtual_hosts:
                - name: all
                  domains: [ "*" ]
                  routes:
                  - match: { prefix: "/" }
                    route: { cluster: "inbound|8080||" }
  - applyTo: CLUSTER
    match: { context: SIDECAR_INBOUND }
    patch:
      operation: ADD
      value:
        name: latchkey_execute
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
