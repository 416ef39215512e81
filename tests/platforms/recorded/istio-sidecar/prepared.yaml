# Latchkey in the sidecar of a service. docs/kubernetes.md explains how to install it.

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
              code: { remote: { http_uri: { uri: "oci://127.0.0.1:5000/filter:1", timeout: 30s } } }
              environment_variables: { host_env_keys: [ LATCHKEY_SECRET, LATCHKEY_TOKEN ] }
            configuration:
              "@type": type.googleapis.com/google.protobuf.StringValue
              value: |
                {
                  "state": { "cluster": "outbound|7070||latchkey.latchkey.svc.cluster.local", "token_env": "LATCHKEY_TOKEN" },
                  "rules": [ {
                    "client": { "jwt_claim": "sub", "jwt_payload": "payload" },
                    "execute": { "cluster": "latchkey_execute" },
                    "key": { "required": true },
                    "paths": [ "/payments" ]
                  } ]
                }
  # The next two patches let payments finish when the image changes. Their listener takes no requests. The name
  # of its filter changes with the image, so Envoy drains that listener, and keeps the old VM for that time.
  - applyTo: EXTENSION_CONFIG
    match: { context: SIDECAR_INBOUND }
    patch:
      operation: ADD
      value: { name: &vm "latchkey-vm oci://127.0.0.1:5000/filter:1 LATCHKEY_SECRET LATCHKEY_TOKEN", typed_config: *filter }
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
          stream_idle_timeout: 300s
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
