# Latchkey in an Istio ingress gateway. docs/kubernetes.md explains how to install it.

# STAGE 2 switches the filter on.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata:
  name: latchkey
  namespace: istio-ingress
  # No route names the server, so Istio could leave its cluster out.
  annotations: { envoyfilter.istio.io/referenced-services: latchkey.latchkey.svc.cluster.local }
spec:
  workloadSelector: { labels: { istio: ingress } }
  configPatches:
  # The filter. Each pod downloads the image. If that fails, a running pod keeps the filter that it has.
  - applyTo: EXTENSION_CONFIG
    match: { context: GATEWAY }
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
    match: { context: GATEWAY }
    patch:
      operation: ADD
      value: { name: &vm "latchkey-vm oci://127.0.0.1:5000/filter:1 LATCHKEY_SECRET LATCHKEY_TOKEN", typed_config: *filter }
  - applyTo: LISTENER
    match: { context: GATEWAY }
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
  # Hands the request's metadata and the client's address to the internal listener, in two headers. Keep the
  # order of this patch and the next two.
  - applyTo: HTTP_FILTER
    match:
      context: GATEWAY
      listener:
        portNumber: 80
        filterChain: { filter: { name: envoy.filters.network.http_connection_manager, subFilter: { name: envoy.filters.http.router } } }
    patch:
      operation: INSERT_BEFORE
      value:
        name: latchkey_context_save
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
          clear_route_cache: false
          default_source_code:
            inline_string: |
              local function escape(character) return string.format("%%%02X", character:byte()) end
              local function write(value, words)
                if type(value) == "string" then
                  table.insert(words, "s" .. value:gsub("[^%w._:/@-]", escape))
                elseif type(value) == "number" then
                  table.insert(words, string.format("n%.17g", value))
                elseif type(value) == "boolean" then
                  table.insert(words, tostring(value))
                else
                  table.insert(words, "{")
                  for name, field in pairs(value) do
                    write(name, words)
                    write(field, words)
                  end
                  table.insert(words, "}")
                end
                return words
              end
              -- The filter's call lacks the client's own value of these headers. `false` stands for a missing one.
              local dropped = " connect-timeout-ms expect grpc-timeout proxy-authorization te transfer-encoding "
              local function replaced(headers)
                local found = { ["accept-encoding"] = false, ["content-length"] = false, ["idempotency-key"] = false, ["x-envoy-internal"] = false }
                for name in pairs(headers) do
                  if found[name] ~= nil or name:find("^x%-envoy%-") or dropped:find(" " .. name .. " ", 1, true) then
                    found[name] = headers:get(name)
                  end
                end
                return found
              end
              function envoy_on_request(request)
                local headers, stream = request:headers(), request:streamInfo()
                headers:remove("latchkey-context")
                local address = stream:downstreamRemoteAddress():gsub(":%d+$", ""):gsub("[%[%]]", "")
                -- As in x-forwarded-for, a Unix socket counts as loopback.
                headers:replace("latchkey-context-address", address:match("^[%x.:]+$") or "127.0.0.1")
                local tls = stream:downstreamSslConnection()
                local has_certificate = tls ~= nil and tls:peerCertificatePresented()
                local context = { metadata = stream:dynamicMetadata(), has_certificate = has_certificate, headers = replaced(headers) }
                headers:replace("latchkey-context", table.concat(write(context, {}), ","))
              end
  # Just before the router: authentication and authorisation come first.
  - applyTo: HTTP_FILTER
    match:
      context: GATEWAY
      listener:
        portNumber: 80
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
  # Your services do not get the two headers.
  - applyTo: HTTP_FILTER
    match:
      context: GATEWAY
      listener:
        portNumber: 80
        filterChain: { filter: { name: envoy.filters.network.http_connection_manager, subFilter: { name: envoy.filters.http.router } } }
    patch:
      operation: INSERT_BEFORE
      value:
        name: latchkey_context_remove
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
          mutations: { request_mutations: [ { remove: latchkey-context }, { remove: latchkey-context-address } ] }
  - applyTo: NETWORK_FILTER
    match:
      context: GATEWAY
      listener: { portNumber: 80, filterChain: { filter: { name: envoy.filters.network.http_connection_manager } } }
    patch:
      operation: MERGE
      value:
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          # Timeouts of routes do not cover requests that wait for their claim, and Istio sets no other.
          stream_idle_timeout: 300s
          # For HTTP/2, this window limits the bodies that Envoy can hold. Istio's profile EDGE sets 64 KiB.
          http2_protocol_options: { initial_stream_window_size: 2097152 }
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
    match: { context: GATEWAY, listener: { portNumber: 80 } }
    # Envoy holds bodies until their claim is answered.
    patch: { operation: MERGE, value: { per_connection_buffer_limit_bytes: 2097152 } }
