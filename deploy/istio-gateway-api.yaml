# Latchkey in an Istio ingress gateway. docs/kubernetes.md explains how to install it.
# This file has both stages. Apply it as a whole only to update Latchkey. To install or remove Latchkey, print
# one stage at a time with --stage 1 and --stage 2.
# `latchkey envoy-config --for istio-gateway-api --envoy DUMP` reads the names and routes of your Envoy. Without
# --envoy, you have to check the lines marked CHANGE.

# STAGE 1 prepares the pods, and changes no request. The Gateway's `infrastructure.parametersRef` has to name this
# ConfigMap. If it already names one, add these fields to that one instead.
apiVersion: v1
kind: ConfigMap
metadata: { name: latchkey-gateway, namespace: istio-ingress }
data:
  deployment: |
    spec:
      template:
        metadata:
          # A pod that stops waits for running payments. By default, Istio ends Envoy after 5 s.
          annotations: { proxy.istio.io/config: "terminationDrainDuration: 60s" }
        spec:
          terminationGracePeriodSeconds: 70
          containers:
          - name: istio-proxy
            env:
            - { name: LATCHKEY_SECRET, valueFrom: { secretKeyRef: { name: latchkey-filter, key: secret } } }
            - { name: LATCHKEY_TOKEN, valueFrom: { secretKeyRef: { name: latchkey-filter, key: token } } }
            # Tells `latchkey envoy-config` that the pod has them.
            - { name: ISTIO_META_LATCHKEY, value: "LATCHKEY_SECRET,LATCHKEY_TOKEN" }
          # If the filter's registry needs a login, create the Secret latchkey-registry with `kubectl create
          # secret docker-registry`, and add these items. Istio has no pull secrets for an EnvoyFilter.
          #   env: [ { name: DOCKER_CONFIG, value: /etc/latchkey-registry } ]
          #   volumeMounts: [ { name: latchkey-registry, mountPath: /etc/latchkey-registry, readOnly: true } ]
          # volumes:
          # - name: latchkey-registry
          #   secret: { secretName: latchkey-registry, items: [ { key: .dockerconfigjson, path: config.json } ] }
---
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: { name: latchkey-stage-1, namespace: istio-ingress }
spec:
  targetRefs: [ { group: gateway.networking.k8s.io, kind: Gateway, name: gateway } ]
  configPatches:
  # Running payments end with this cluster, so it has to outlive the filter.
  - applyTo: CLUSTER
    match: { context: GATEWAY }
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
metadata:
  name: latchkey
  namespace: istio-ingress
  # No route names the server, so Istio could leave its cluster out.
  annotations: { envoyfilter.istio.io/referenced-services: latchkey.latchkey.svc.cluster.local }
spec:
  targetRefs: [ { group: gateway.networking.k8s.io, kind: Gateway, name: gateway } ]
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
                    "client": { "jwt_claim": "sub", "jwt_payload": "payload" },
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
    match: { context: GATEWAY }
    patch:
      operation: ADD
      # CHANGE: the image's name is only a label here.
      value: { name: &vm "latchkey-vm oci://registry.invalid/filter:0.10.0 LATCHKEY_SECRET LATCHKEY_TOKEN", typed_config: *filter }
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
          # CHANGE: these apply to all routes. request_timeout ends slow uploads.
          request_timeout: 60s
          stream_idle_timeout: 300s
          http2_protocol_options:
            # For HTTP/2, this window limits the bodies that Envoy can hold. Istio's profile EDGE sets 64 KiB.
            initial_stream_window_size: 2097152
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
    match: { context: GATEWAY, listener: { portNumber: 80 } }
    # Envoy holds bodies until their claim is answered.
    patch: { operation: MERGE, value: { per_connection_buffer_limit_bytes: 2097152 } }
  # Envoy executes guarded requests through this listener, with the gateway's own routes.
  - applyTo: LISTENER
    match: { context: GATEWAY }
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
              # Routes see the client's address as the first listener determined it.
              original_ip_detection_extensions:
              - name: envoy.http.original_ip_detection.custom_header
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.http.original_ip_detection.custom_header.v3.CustomHeaderConfig
                  header_name: latchkey-context-address
                  allow_extension_to_set_address_as_trusted: true
              # The first listener has removed what an external client may not send. Doing that again would remove
              # the `internal_only_headers` that your filters have set since.
              internal_address_config: { cidr_ranges: [ { address_prefix: 0.0.0.0, prefix_len: 0 }, { address_prefix: "::", prefix_len: 0 } ] }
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
              # A route can set a header from what the first listener has verified, such as a JWT claim. If the value were
              # missing here, your service would get the client's own header instead. This restores the metadata, or refuses.
              - name: latchkey_context_restore
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
                  clear_route_cache: false
                  default_source_code:
                    inline_string: |
                      -- CHANGE: routes cannot see a client's certificate here. If no guarded route sets a header from it,
                      -- write true. Otherwise give the rule "execute": { "mode": "attached" }.
                      local routes_ignore_certificates = false
                      local function unescape(digits) return string.char(tonumber(digits, 16)) end
                      local function read(word, next_word)
                        local kind, text = word:sub(1, 1), word:sub(2)
                        if kind == "s" then return (text:gsub("%%(%x%x)", unescape)) end
                        if kind == "n" then return tonumber(text) end
                        if kind ~= "{" then return word == "true" end
                        local fields = {}
                        for name in next_word do
                          if name == "}" then break end
                          fields[read(name)] = read(next_word(), next_word)
                        end
                        return fields
                      end
                      local function swap(headers, values)
                        for name, value in pairs(values) do
                          values[name] = headers:get(name) or false
                          if value then headers:replace(name, value) else headers:remove(name) end
                        end
                      end
                      local function restore(request)
                        local headers = request:headers()
                        local saved = assert(headers:get("latchkey-context"), "latchkey_context_save did not run")
                        local next_word = saved:gmatch("[^,]+")
                        local context = read(next_word(), next_word)
                        assert(routes_ignore_certificates or not context.has_certificate,
                          "the client has a certificate. See routes_ignore_certificates in the manifests")
                        for namespace, fields in pairs(context.metadata) do
                          for name, value in pairs(fields) do
                            request:streamInfo():dynamicMetadata():set(namespace, name, value)
                          end
                        end
                        headers:remove("latchkey-context")
                        headers:remove("latchkey-context-address")
                        -- Choose the route again, now with the metadata and the client's own headers. Then put the call's headers back.
                        local own = context.headers or {}
                        local is_internal = own["x-envoy-internal"] or false
                        swap(headers, own)
                        request:clearRouteCache()
                        request:metadata()
                        own["x-envoy-internal"] = is_internal
                        swap(headers, own)
                      end
                      function envoy_on_request(request)
                        local is_restored, why = pcall(restore, request)
                        if not is_restored then
                          request:logErr("latchkey: refused a guarded request: " .. tostring(why))
                          request:respond({ [":status"] = "403" }, "The gateway did not send this request. Its log says why.\n")
                        end
                      end
              - name: envoy.filters.http.router
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
              rds:
                route_config_name: http.80
                # If these routes no longer exist, a new pod starts without them after this time, and serves all others.
                config_source: { ads: {}, initial_fetch_timeout: 15s, resource_api_version: V3 }
  - applyTo: CLUSTER
    match: { context: GATEWAY }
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
