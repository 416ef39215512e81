# Latchkey in Envoy Gateway. docs/kubernetes.md explains how to install it.

# STAGE 1 prepares the Envoys, and changes no request.

# The Envoys of the Gateway. Its `infrastructure.parametersRef` has to name this. If the Gateway or its
# GatewayClass already has an EnvoyProxy, add these fields to that one instead, so that you keep its settings.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: { name: latchkey, namespace: default }
spec:
  mergeType: StrategicMerge
  # Latchkey has to come last, or clients without access could get stored responses, and payments would skip
  # the later filters. An entry has no effect if its second filter does not exist.
  filterOrder:
  - { name: envoy.filters.http.wasm, after: envoy.filters.http.dynamic_modules }
  - { name: envoy.filters.http.wasm, after: envoy.filters.http.geoip }
  - { name: envoy.filters.http.wasm, after: envoy.filters.http.rbac }
  - { name: envoy.filters.http.wasm, after: envoy.filters.http.local_ratelimit }
  - { name: envoy.filters.http.wasm, after: envoy.filters.http.ratelimit }
  - { name: envoy.filters.http.wasm, after: envoy.filters.http.bandwidth_limit }
  - { name: envoy.filters.http.wasm, after: envoy.filters.http.credential_injector }
  - { name: envoy.filters.http.wasm, after: envoy.filters.http.compressor }
  - { name: envoy.filters.http.wasm, after: envoy.filters.http.dynamic_forward_proxy }
  # A pod that stops waits this long for running payments. Envoy Gateway raises the pod's grace period to
  # fit. A payment whose client has hung up has no connection, so the pod always waits.
  shutdown: { minDrainDuration: 60s, drainTimeout: 90s }
  bootstrap:
    type: Merge
    value: |
      # Lets Envoy connect to its internal listener.
      bootstrap_extensions:
      - name: envoy.bootstrap.internal_listener
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.bootstrap.internal_listener.v3.InternalListener
      static_resources:
        clusters:
        - name: latchkey # the state endpoint of `latchkey serve`
          type: STRICT_DNS
          dns_lookup_family: V4_PREFERRED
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
            # One ready server of the first name is enough.
            policy: { overprovisioning_factor: 10000 }
            endpoints:
            # The chart's headless Service has the address of each server.
            - lb_endpoints:
              - endpoint: { address: { socket_address: { address: latchkey-headless.latchkey.svc.cluster.local, port_value: 7070 } } }
            # The chart's usual Service takes over while DNS lags behind a rollout, or if the first name is missing.
            - lb_endpoints:
              - endpoint: { address: { socket_address: { address: latchkey.latchkey.svc.cluster.local, port_value: 7070 } } }
              priority: 1
  # The first entry keeps Envoy Gateway's own log. The second adds a line for each request that Latchkey
  # handles, which the alerts send you to: https://gateway.envoyproxy.io/docs/tasks/observability/proxy-accesslog/
  telemetry:
    accessLog:
      settings:
      - sinks: [ { type: File, file: { path: /dev/stdout } } ]
      - sinks: [ { type: File, file: { path: /dev/stdout } } ]
        type: Route
        matches: [ "'wasm.latchkey_rule' in filter_state || 'wasm.latchkey_outcome' in filter_state" ]
        format:
          type: JSON
          json:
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
  provider:
    type: Kubernetes
    kubernetes:
      envoyDeployment:
        container:
          env:
          - { name: LATCHKEY_SECRET, valueFrom: { secretKeyRef: { name: latchkey-filter, key: secret } } }
          - { name: LATCHKEY_TOKEN, valueFrom: { secretKeyRef: { name: latchkey-filter, key: token } } }
---
# What the policies have no field for. The patches for the filter wait here, so that Envoy never gets the filter
# without them. Until stage 2, they find no filter, and this policy shows `Programmed: False`.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyPatchPolicy
metadata: { name: latchkey, namespace: default }
spec:
  targetRef: { group: gateway.networking.k8s.io, kind: Gateway, name: eg }
  type: JSONPatch
  jsonPatches:
  # The filter holds the headers until the claim is answered. Without this setting, it never sees a body.
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: "default/eg/http"
    operation:
      op: add
      jsonPath: "..http_filters[?(@.typed_config.config.name == 'latchkey')].typed_config.config"
      path: allow_on_headers_stop_iteration
      value: true
  # Otherwise Envoy before 1.40 goes on using a filter that it once loaded without the patches.
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: "default/eg/http"
    operation:
      op: add
      jsonPath: "..http_filters[?(@.typed_config.config.name == 'latchkey')].typed_config.config.vm_config"
      path: configuration
      value: { "@type": type.googleapis.com/google.protobuf.StringValue, value: patched }
  # Otherwise a failure of the filter lasts until Envoy restarts.
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: "default/eg/http"
    operation:
      op: add
      jsonPath: "..http_filters[?(@.typed_config.config.name == 'latchkey')].typed_config.config"
      path: failure_policy
      value: FAIL_RELOAD
  # Envoy holds bodies until their claim is answered. The default limits are 32 KiB, and 64 KiB for HTTP/2.
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: "default/eg/http"
    operation:
      op: add
      path: /per_connection_buffer_limit_bytes
      value: 2097152
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: "default/eg/http"
    operation:
      op: add
      jsonPath: "..filters[?(@.name == 'envoy.filters.network.http_connection_manager')].typed_config"
      path: http2_protocol_options/initial_stream_window_size
      value: 2097152
  # Timeouts of routes do not cover requests that wait for their claim.
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: "default/eg/http"
    operation:
      op: add
      jsonPath: "..filters[?(@.name == 'envoy.filters.network.http_connection_manager')].typed_config"
      path: stream_idle_timeout
      value: 300s
  # Hands the request's metadata and the client's address to the internal listener, in two headers.
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: "default/eg/http"
    operation:
      op: add
      jsonPath: "..http_filters[?(@.typed_config.config.name == 'latchkey' && @.typed_config.config.configuration.value =~ 'latchkey_execute')]"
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
  # Your services do not get these headers.
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: "default/eg/http"
    operation:
      op: add
      jsonPath: "..http_filters[?(@.name == 'envoy.filters.http.router')]"
      value:
        name: latchkey_context_remove
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
          mutations: { request_mutations: [ { remove: latchkey-context }, { remove: latchkey-context-address } ] }
  # A draining listener gets the new routes, but keeps its old filter. This leaves that filter on if the policy changes.
  - type: type.googleapis.com/envoy.config.route.v3.RouteConfiguration
    name: "default/eg/http"
    operation:
      op: add
      jsonPath: "..routes[?(@.name =~ '^httproute/default/payments/')]"
      path: "typed_per_filter_config/envoy.filters.http.wasm~1envoyextensionpolicy~1default~1latchkey~1wasm~10"
      value: { "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig, config: {} }
  # Envoy executes guarded requests through this listener, with the Gateway's own routes. Pods from before stage 1
  # reject it, and go on serving their other listeners.
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: latchkey_execute
    operation:
      op: add
      path: ""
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
                route_config_name: "default/eg/http"
                # If these routes no longer exist, a new pod starts without them after this time, and serves all others.
                config_source: { ads: {}, initial_fetch_timeout: 15s, resource_api_version: V3 }
  - type: type.googleapis.com/envoy.config.cluster.v3.Cluster
    name: latchkey_execute
    operation:
      op: add
      path: ""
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
# Of two BackendTrafficPolicies for one route, only the older is accepted. So if you have one, or add one later,
# put these fields into yours, and delete this one.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: { name: latchkey, namespace: default }
spec:
  targetRefs:
  - { group: gateway.networking.k8s.io, kind: HTTPRoute, name: payments }
  # Keeps the Gateway's rate limits and other settings.
  mergeType: StrategicMerge
  # The filter gives each client a share. With Envoy's default of 1024 requests, one client's slow requests
  # could take the place of all others.
  circuitBreaker: { maxConnections: 16384, maxPendingRequests: 16384, maxParallelRequests: 16384 }
  # If your service closes an idle connection just as Envoy sends a payment on it, the outcome is unknown.
  timeout: { http: { connectionIdleTimeout: 1s } }
