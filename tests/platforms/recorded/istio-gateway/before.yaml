# Latchkey in an Istio ingress gateway. docs/kubernetes.md explains how to install it.

# STAGE 1 prepares the pods, and changes no request. Add these values to the gateway's Helm chart istio/gateway:
#
#   envVarFrom:
#   - { name: LATCHKEY_SECRET, valueFrom: { secretKeyRef: { name: latchkey-filter, key: secret } } }
#   - { name: LATCHKEY_TOKEN, valueFrom: { secretKeyRef: { name: latchkey-filter, key: token } } }
#   # Tells `latchkey envoy-config` that the pod has them.
#   - { name: ISTIO_META_LATCHKEY, value: "LATCHKEY_SECRET,LATCHKEY_TOKEN" }
#   # A pod that stops waits for running payments. By default, Istio ends Envoy after 5 s.
#   podAnnotations: { proxy.istio.io/config: "terminationDrainDuration: 60s" }
#   terminationGracePeriodSeconds: 70
#
# If the filter's registry needs a login, create the Secret latchkey-registry with `kubectl create secret
# docker-registry`, and add these too. Istio has no pull secrets for an EnvoyFilter.
#
#   env: { DOCKER_CONFIG: /etc/latchkey-registry }
#   volumeMounts: [ { name: latchkey-registry, mountPath: /etc/latchkey-registry, readOnly: true } ]
#   volumes:
#   - name: latchkey-registry
#     secret: { secretName: latchkey-registry, items: [ { key: .dockerconfigjson, path: config.json } ] }

apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: { name: latchkey-stage-1, namespace: istio-ingress }
spec:
  workloadSelector: { labels: { istio: ingress } }
  configPatches:
  # Envoy executes guarded requests through this listener, with the gateway's own routes.
  - applyTo: LISTENER
    match: { context: GATEWAY }
    patch:
      operation: ADD
      value:
        name: latchkey_execute
        metadata: { filter_metadata: { latchkey: { stage: 1 } } }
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
                route_config_name: http.80
                # If these routes no longer exist, a new pod starts without them after this time, and serves all others.
                config_source: { ads: {}, initial_fetch_timeout: 15s, resource_api_version: V3 }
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
